/** Objects in the journal of a scribe: only what is complete and durable is one, and only a proven snapshot is offered. */
import assert from 'node:assert/strict';
import { describe, type TestContext, test } from 'node:test';
import { ScriptoriumError } from '../../src/base/errors.ts';
import { Journal, type JournalOptions } from '../../src/storage/journal.ts';
import { ObjectStore } from '../../src/storage/objects/object-store.ts';
import { descriptorOf, idOfSnapshot, type ObjectId, type Proof } from '../../src/wire/objects.ts';
import { SNAPSHOT_BLOCK_BYTES } from '../../src/wire/snapshot.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { blocksNamed, damage, snapshotOf, sumsOf } from './objects.ts';
import { IDENTITY, SEGMENT_BYTES, TestJournal } from './temporary.ts';

const BLOCKS = blocksNamed('the state');
const PROOF = { provenMillis: 1000, retention: { bytes: 5, millis: 6 } };
const DIGEST = Buffer.from(sumsOf(BLOCKS).totals.digest, 'hex');
/** The digest is in a label twice: in the descriptor, and in the manifest. */
const DIGESTS_IN_LABEL = 2;

async function open(context: TestContext, options: Partial<JournalOptions> = {}, directory = temporaryDirectory()) {
  if (options.directory === undefined)
    await Journal.format({ directory, identity: IDENTITY, segmentBytes: SEGMENT_BYTES });
  let store: ObjectStore | null = null;
  const { journal } = await TestJournal.open(directory, {
    onDurable: (ticket) => store?.durable(ticket),
    scrubBytesPerSecond: 0,
    ...options,
  });
  context.after(() => journal.close());
  store = await ObjectStore.open(journal);
  const restart = async (meanwhile = (): void => {}): Promise<ObjectStore> => {
    await journal.close();
    meanwhile();
    return (await open(context, { directory }, directory)).store;
  };
  const usedLogs = () => journal.sublogs().filter((sublog) => journal.sublog(sublog).batches > 0).length;
  return { store, journal, directory, restart, usedLogs };
}

async function put(store: ObjectStore, index: number, proof: Proof | null, blocks = BLOCKS): Promise<ObjectId> {
  const snapshot = snapshotOf(index, blocks);
  const upload = store.begin();
  const written = blocks.map((block) => store.write(upload, block));
  await Promise.all([...written, store.complete(upload, { descriptor: descriptorOf(snapshot), proof })]);
  return idOfSnapshot(snapshot);
}

const indexes = (store: ObjectStore): number[] => store.snapshots.map(({ snapshot }) => snapshot.id.index);

async function assertReadable(store: ObjectStore, id: ObjectId, blocks = BLOCKS): Promise<void> {
  for (const [number, block] of [...blocks, sumsOf(blocks).table].entries())
    assert.deepEqual(Buffer.from(await store.read(id, number)), block);
  await assert.rejects(store.read(id, blocks.length + 1), { code: 'RANGE_GONE' });
}

describe('objects on a disk', () => {
  test('are written side by side, dropped one by one, and found after a restart', async (context) => {
    const { store, journal, restart } = await open(context);
    const other = blocksNamed('another state');
    const [first, second] = await Promise.all([
      put(store, 20, PROOF),
      put(store, 10, PROOF, other),
      put(store, 5, PROOF, []),
    ]);
    assert.deepEqual(indexes(store), [5, 10, 20]);
    store.drop(second);
    const third = await put(store, 30, PROOF, other);
    assert.equal(journal.sublogs().filter((sublog) => sublog > 0).length, 3, 'an emptied log is used again');
    const again = await restart();
    assert.deepEqual(again.snapshots, store.snapshots);
    assert.deepEqual(indexes(again), [5, 20, 30]);
    await assertReadable(again, first);
    await assertReadable(again, third, other);
  });

  test('a snapshot is offered only once its proof is durable, and the later proof counts', async (context) => {
    const { store, restart } = await open(context);
    const id = await put(store, 10, null);
    const proving = store.prove(id, PROOF);
    assert.equal(store.newest, null);
    await proving;
    const later = { provenMillis: 2000, retention: { bytes: 0, millis: 0 } };
    await store.prove(id, later);
    await store.prove(id, PROOF);
    store.discard(id);
    await put(store, 20, null);
    assert.deepEqual((await restart()).snapshots, [{ id, snapshot: snapshotOf(10, BLOCKS), ...later, isWhole: true }]);
  });

  test('snapshots that are never proven do not pile up', async (context) => {
    const { store, usedLogs } = await open(context);
    for (const index of [10, 20, 40]) await put(store, index, null);
    const held = () => store.all.map(({ snapshot }) => snapshot?.id.index);
    assert.deepEqual(held(), [20, 40]);
    await put(store, 30, PROOF);
    assert.deepEqual(held(), [40, 30]);
    store.discardThrough(39);
    assert.deepEqual(held(), [40, 30]);
    store.discardThrough();
    assert.deepEqual([held(), usedLogs()], [[30], 1]);
  });

  test('P24: an upload that a restart interrupts leaves nothing behind', async (context) => {
    const { store, journal, directory } = await open(context);
    await store.write(store.begin(), BLOCKS[0]!);
    await journal.close();
    const again = await open(context, { directory }, directory);
    assert.deepEqual([again.store.all, again.usedLogs()], [[], 0]);
  });

  test('a descriptor that does not describe the blocks is refused', async (context) => {
    const { store, usedLogs } = await open(context);
    const right = snapshotOf(20, BLOCKS.slice(0, 1));
    const wrong = [{ digest: 'ab'.repeat(32) }, { bytes: right.bytes + 1 }, { blocks: 2 }];
    const descriptors = wrong.map((change) => descriptorOf({ ...right, ...change }));
    const strange = descriptors.map(({ meta }) => ({ ...descriptorOf(right), meta }));
    for (const descriptor of [...descriptors, ...strange]) {
      const upload = store.begin();
      await store.write(upload, BLOCKS[0]!);
      await assert.rejects(store.complete(upload, { descriptor, proof: null }), { code: /^BAD_(SNAPSHOT|FRAME)$/ });
    }
    assert.equal(usedLogs(), 0);
  });

  test('S09: a damaged snapshot is not offered, but serves its other blocks and is repaired in place', async (context) => {
    const { store, directory, restart } = await open(context);
    const id = await put(store, 10, PROOF);
    const again = await restart(() => damage(directory, BLOCKS[1]!));
    assert.deepEqual([again.newest, again.atStart(10)], [null, snapshotOf(10, BLOCKS)]);
    assert.deepEqual(Buffer.from(await again.read(id, 2)), BLOCKS[2]);
    await assert.rejects(again.read(id, 1), { code: 'CORRUPT' });
    await again.repair(id, 1, BLOCKS[1]!);
    assert.deepEqual(indexes(again), [10]);
    await assertReadable(again, id);
  });

  test('S09: the same snapshot again replaces a damaged copy, and keeps its proof', async (context) => {
    const { store, directory, restart, usedLogs } = await open(context, { windowBytes: 0 });
    const id = await put(store, 10, PROOF);
    damage(directory, BLOCKS[0]!);
    await assert.rejects(store.read(id, 0), { code: 'CORRUPT' });
    store.damaged();
    assert.deepEqual(indexes(store), []);
    await put(store, 10, null);
    assert.deepEqual([indexes(store), usedLogs()], [[10], 1]);
    const again = await restart();
    assert.deepEqual(indexes(again), [10]);
    await assertReadable(again, id);
  });

  test('S09: an upload that is damaged before it is complete is refused', async (context) => {
    const { store, journal, directory } = await open(context, { windowBytes: 0 });
    const upload = store.begin();
    await store.write(upload, BLOCKS[0]!);
    damage(directory, BLOCKS[0]!);
    await assert.rejects(journal.read(upload.log.sublog, 1, 1), { code: 'CORRUPT' });
    const descriptor = descriptorOf(snapshotOf(10, BLOCKS.slice(0, 1)));
    await assert.rejects(store.complete(upload, { descriptor, proof: null }), { code: 'CORRUPT' });
    assert.deepEqual(store.all, []);
  });

  test('S09: one damaged label loses nothing, and an object without any is not taken for unfinished', async (context) => {
    for (const labels of [1, 2]) {
      const { store, directory, restart } = await open(context);
      await put(store, 10, PROOF);
      const again = await restart(() => damage(directory, DIGEST, labels * DIGESTS_IN_LABEL));
      assert.deepEqual([indexes(again), again.unknown], labels === 1 ? [[10], 0] : [[], 1]);
    }
  });

  test('S27: an upload that the journal has no room for is refused and dropped', async (context) => {
    const maxPendingBytes = 8 << 20;
    const { store, usedLogs } = await open(context, { maxPendingBytes });
    const block = Buffer.alloc(SNAPSHOT_BLOCK_BYTES, 'x');
    const upload = store.begin();
    const count = maxPendingBytes / SNAPSHOT_BLOCK_BYTES + 1;
    const written = await Promise.allSettled(Array.from({ length: count }, () => store.write(upload, block)));
    assert.equal(written.find((result) => result.status === 'rejected')?.reason.code, 'OVERLOADED');
    assert.equal(usedLogs(), 0);
    await assert.rejects(store.write(upload, block), { code: 'SNAPSHOT_REFUSED' });
    await assertReadable(store, await put(store, 10, PROOF));
  });

  test('when the journal fails, callers that wait are told', async (context) => {
    const { store } = await open(context, { onDurable: () => {} });
    const waiting = put(store, 10, PROOF);
    store.fail(new ScriptoriumError('IO_ERROR', 'no more'));
    await assert.rejects(waiting, { code: 'IO_ERROR', outcome: 'unknown' });
  });
});
