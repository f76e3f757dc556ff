/** Snapshots in the journal of a scribe: only what is complete, durable and undamaged is one. */
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { closeSync, openSync, readFileSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { describe, type TestContext, test } from 'node:test';
import { ScriptoriumError } from '../../src/errors.ts';
import { Journal, type JournalOptions } from '../../src/storage/journal.ts';
import { SNAPSHOT_GROUP } from '../../src/storage/journal-types.ts';
import { SnapshotStore } from '../../src/storage/snapshot-store.ts';
import { SNAPSHOT_BLOCK_BYTES, type Snapshot } from '../../src/wire/snapshot.ts';
import { SNAPSHOT } from '../wire/samples.ts';
import { IDENTITY, SEGMENT_BYTES, TestJournal, temporaryDirectory } from './temporary.ts';

const REFUSED = { code: 'SNAPSHOT_REFUSED' };
const BLOCKS = ['first', 'second', 'third'].map((text) => Buffer.from(`${text} block`));

const describing = (index: number, blocks: readonly Uint8Array[]): Snapshot => ({
  ...SNAPSHOT,
  id: { index, term: 7 },
  blocks: blocks.length,
  bytes: blocks.reduce((sum, { length }) => sum + length, 0),
  digest: createHash('sha256').update(Buffer.concat(blocks)).digest('hex'),
});

async function formatted(): Promise<string> {
  const directory = temporaryDirectory();
  await Journal.format({ directory, identity: IDENTITY, segmentBytes: SEGMENT_BYTES });
  return directory;
}

async function open(context: TestContext, directory: string, options: Partial<JournalOptions> = {}) {
  let store: SnapshotStore | null = null;
  const { journal } = await TestJournal.open(directory, {
    onDurable: (ticket) => store?.durable(ticket),
    scrubBytesPerSecond: 0,
    ...options,
  });
  context.after(() => journal.close());
  store = await SnapshotStore.open(journal);
  return { store, journal };
}

async function upload(store: SnapshotStore, index: number, blocks: readonly Uint8Array[] = BLOCKS): Promise<Snapshot> {
  const snapshot = describing(index, blocks);
  const written = blocks.map((block, number) => store.write(`upload ${index}`, number, block));
  await Promise.all([...written, store.complete(`upload ${index}`, snapshot)]);
  return snapshot;
}

async function assertReadable(store: SnapshotStore, { id }: Snapshot, blocks: readonly Uint8Array[] = BLOCKS) {
  for (const [number, block] of blocks.entries()) {
    assert.deepEqual(Buffer.from(await store.read(id.index, number)), block);
  }
  await assert.rejects(store.read(id.index, blocks.length), { code: 'RANGE_GONE' });
}

/** Changes the first byte of `content` in the only segment of a journal. */
function damage(directory: string, content: Uint8Array): void {
  const file = join(directory, 'segment-0000000000000001.log');
  const offset = readFileSync(file).indexOf(content);
  assert.notEqual(offset, -1);
  const descriptor = openSync(file, 'r+');
  writeSync(descriptor, '!', offset);
  closeSync(descriptor);
}

describe('snapshots on a disk', () => {
  test('are there after a restart, block by block', async (context) => {
    const directory = await formatted();
    const first = await open(context, directory);
    assert.equal(first.store.newest, null);
    const written = [await upload(first.store, 10), await upload(first.store, 20, []), await upload(first.store, 30)];
    await first.journal.close();
    const { store } = await open(context, directory);
    assert.deepEqual(store.all, written);
    assert.deepEqual(store.newest, written[2]);
    await assertReadable(store, written[0]!);
    await assertReadable(store, written[1]!, []);
    await assertReadable(store, written[2]!);
    await assert.rejects(store.read(11, 0), { code: 'RANGE_GONE' });
  });

  test('do not count before the manifest is durable', async (context) => {
    const { store } = await open(context, await formatted());
    const uploaded = upload(store, 10);
    assert.equal(store.newest, null);
    const snapshot = await uploaded;
    assert.deepEqual(store.newest, snapshot);
  });

  test('P24: an upload that a restart interrupts leaves nothing behind', async (context) => {
    const directory = await formatted();
    const first = await open(context, directory);
    const whole = await upload(first.store, 10);
    const { tail } = first.journal.group(SNAPSHOT_GROUP);
    await first.store.write('interrupted', 0, BLOCKS[0]!);
    await first.store.write('interrupted', 1, BLOCKS[1]!);
    await first.journal.close();
    const { store, journal } = await open(context, directory);
    assert.deepEqual(store.all, [whole]);
    assert.deepEqual(journal.group(SNAPSHOT_GROUP).tail, tail);
    await assert.rejects(store.write('interrupted', 2, BLOCKS[2]!), REFUSED);
    await assertReadable(store, await upload(store, 20));
  });

  test('a newer upload replaces an unfinished one, which is refused from then on', async (context) => {
    const { store } = await open(context, await formatted());
    await store.write('left', 0, Buffer.from('left'));
    await store.write('right', 0, BLOCKS[0]!);
    await assert.rejects(store.write('left', 1, Buffer.from('left')), REFUSED);
    await assert.rejects(store.complete('left', describing(10, [Buffer.from('left')])), REFUSED);
    await store.write('right', 1, BLOCKS[1]!);
    const snapshot = describing(10, BLOCKS.slice(0, 2));
    await store.complete('right', snapshot);
    await assertReadable(store, snapshot, BLOCKS.slice(0, 2));
  });

  test('a block out of order is refused, and the upload continues', async (context) => {
    const { store } = await open(context, await formatted());
    await assert.rejects(store.write('upload', 1, BLOCKS[1]!), REFUSED);
    await store.write('upload', 0, BLOCKS[0]!);
    for (const block of [0, 2]) await assert.rejects(store.write('upload', block, BLOCKS[0]!), REFUSED);
    await store.complete('upload', describing(10, BLOCKS.slice(0, 1)));
  });

  test('a manifest that does not describe the blocks is refused, and so is an old one', async (context) => {
    const { store, journal } = await open(context, await formatted());
    const held = await upload(store, 10);
    const { tail } = journal.group(SNAPSHOT_GROUP);
    const right = describing(20, BLOCKS.slice(0, 1));
    const wrong = [{ digest: 'ab'.repeat(32) }, { bytes: right.bytes + 1 }, { blocks: 2 }];
    for (const [number, change] of wrong.entries()) {
      await store.write(`wrong ${number}`, 0, BLOCKS[0]!);
      await assert.rejects(store.complete(`wrong ${number}`, { ...right, ...change }), { code: 'BAD_SNAPSHOT' });
    }
    await store.write('old', 0, BLOCKS[0]!);
    await assert.rejects(store.complete('old', { ...right, id: held.id }), REFUSED);
    assert.deepEqual(store.all, [held]);
    assert.deepEqual(journal.group(SNAPSHOT_GROUP).tail, tail);
  });

  test('older ones are dropped, and stay dropped', async (context) => {
    const directory = await formatted();
    const first = await open(context, directory);
    for (const index of [10, 20, 30]) await upload(first.store, index);
    first.store.keepOnly(15);
    assert.equal(first.store.all.length, 3);
    first.store.keepOnly(20);
    first.store.keepOnly(20);
    await assert.rejects(first.store.read(10, 0), { code: 'RANGE_GONE' });
    const left = first.store.all;
    assert.deepEqual(
      left.map(({ id }) => id.index),
      [20, 30],
    );
    await first.journal.close();
    const { store } = await open(context, directory);
    assert.deepEqual(store.all, left);
    for (const snapshot of left) await assertReadable(store, snapshot);
    await upload(store, 40);
    store.keepOnly(40);
    assert.equal(store.all.length, 1);
  });

  test('S09: a damaged one is not offered, stays on the disk, and can be uploaded again', async (context) => {
    const directory = await formatted();
    const first = await open(context, directory);
    const older = await upload(first.store, 10, [Buffer.from('older')]);
    const newer = await upload(first.store, 20);
    const { tail } = first.journal.group(SNAPSHOT_GROUP);
    await first.journal.close();
    damage(directory, BLOCKS[1]!);
    const second = await open(context, directory);
    assert.deepEqual(second.store.all, [older]);
    assert.deepEqual(second.journal.group(SNAPSHOT_GROUP).tail, tail);
    await upload(second.store, 20);
    await second.journal.close();
    const { store } = await open(context, directory);
    assert.deepEqual(store.all, [older, newer]);
    await assertReadable(store, newer);
  });

  test('S09: damage that is found later takes back a snapshot, and ends an upload', async (context) => {
    const directory = await formatted();
    const { store, journal } = await open(context, directory, { windowBytes: 0 });
    const older = await upload(store, 10, [Buffer.from('older')]);
    const newer = await upload(store, 20);
    await store.write('upload', 0, Buffer.from('unfinished'));
    damage(directory, BLOCKS[0]!);
    await assert.rejects(store.read(20, 0), { code: 'CORRUPT' });
    store.damaged();
    assert.deepEqual(store.all, [older]);
    await store.write('upload', 1, BLOCKS[1]!);
    damage(directory, Buffer.from('unfinished'));
    const { index } = journal.group(SNAPSHOT_GROUP).tail;
    await assert.rejects(journal.read(SNAPSHOT_GROUP, index - 1, 1), { code: 'CORRUPT' });
    store.damaged();
    await assert.rejects(store.write('upload', 2, BLOCKS[2]!), REFUSED);
    const early = Buffer.from('damaged before the manifest is durable');
    await store.write('next', 0, early);
    damage(directory, early);
    await assert.rejects(journal.read(SNAPSHOT_GROUP, index - 1, 1), { code: 'CORRUPT' });
    const completed = store.complete('next', describing(30, [early]));
    store.damaged();
    await assert.rejects(completed, { code: 'CORRUPT' });
    await upload(store, 20);
    assert.deepEqual(store.all, [older, newer]);
  });

  test('S27: an upload that the journal has no room for is refused and discarded', async (context) => {
    const maxPendingBytes = 8 << 20;
    const { store, journal } = await open(context, await formatted(), { maxPendingBytes });
    const block = Buffer.alloc(SNAPSHOT_BLOCK_BYTES, 'x');
    const count = maxPendingBytes / SNAPSHOT_BLOCK_BYTES + 1;
    const written = await Promise.allSettled(
      Array.from({ length: count }, (_, number) => store.write('large', number, block)),
    );
    const refused = written.find((result) => result.status === 'rejected');
    assert.equal(refused?.reason.code, 'OVERLOADED');
    assert.equal(journal.group(SNAPSHOT_GROUP).tail.index, 0);
    await assert.rejects(store.write('large', count, block), REFUSED);
    await assertReadable(store, await upload(store, 10));
  });

  test('when the journal fails, callers that wait are told', async (context) => {
    const { store } = await open(context, await formatted(), { onDurable: () => {} });
    const waiting = upload(store, 10);
    store.fail(new ScriptoriumError('IO_ERROR', 'no more'));
    await assert.rejects(waiting, { code: 'IO_ERROR', outcome: 'unknown' });
    assert.equal(store.newest, null);
  });

  test('S27: what waits for disk space is reported, and counts once it is durable', async (context) => {
    const { store } = await open(context, await formatted());
    const waiting = upload(store, 10);
    store.fail(new ScriptoriumError('NO_SPACE', 'the disk is full'));
    await assert.rejects(waiting, { code: 'NO_SPACE', outcome: 'unknown' });
    const unfinished = store.write('unfinished', 0, BLOCKS[0]!);
    store.fail(new ScriptoriumError('NO_SPACE', 'the disk is full'));
    await assert.rejects(unfinished, { code: 'NO_SPACE' });
    await assert.rejects(store.write('unfinished', 1, BLOCKS[1]!), REFUSED);
    const later = await upload(store, 20);
    assert.deepEqual(store.all, [describing(10, BLOCKS), later]);
  });
});
