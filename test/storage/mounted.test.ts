/**
 * Tests journals on real file systems that are full or read-only. The tests are skipped where mounting is not allowed.
 */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { type TestContext, test } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import type { ScriptoriumError } from '../../src/base/errors.ts';
import { DurableLog } from '../../src/storage/durable-log.ts';
import { inspectDirectory, Journal } from '../../src/storage/journal.ts';
import { mount, mountMemory } from '../harness/mount.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { IDENTITY, makeBatch, SEGMENT_BYTES, TestJournal } from './temporary.ts';

const MEBIBYTE = 1 << 20;

/** Queues the calls of `onSpace`. Pass `told` as the callback, and await `next` for each change in turn. */
function spaceChanges() {
  const waiting: (ScriptoriumError | null)[] = [];
  let wake = (): void => {};
  return {
    told: (shortage: ScriptoriumError | null): void => {
      waiting.push(shortage);
      wake();
    },
    async next(): Promise<ScriptoriumError | null> {
      // An idle journal does not keep the process alive.
      const alive = setInterval(() => {}, 60_000);
      while (waiting.length === 0) {
        await new Promise<void>((resolve) => {
          wake = resolve;
        });
      }
      clearInterval(alive);
      return waiting.shift() as ScriptoriumError | null;
    },
  };
}

/** Mounts a tmpfs with room for this many segments and 1 MiB more. Returns null if mounting is not allowed. */
function smallDisk(context: TestContext, segments: number): string | null {
  const directory = temporaryDirectory();
  return mountMemory(context, directory, segments * SEGMENT_BYTES + MEBIBYTE) ? directory : null;
}

const resize = (directory: string, segments: number): void => {
  execFileSync('mount', ['-o', `remount,size=${segments * SEGMENT_BYTES + MEBIBYTE}`, directory]);
};

/** Appends batches of one large entry until one is refused; resolves with the refusal. */
async function fill(open: TestJournal): Promise<unknown> {
  for (;;) {
    try {
      const firstIndex = open.journal.sublog(0).tail.index + 1;
      await open.durable(open.journal.append(makeBatch({ firstIndex, entryBytes: MEBIBYTE })));
    } catch (error) {
      return error;
    }
  }
}

const noSpace = { code: 'NO_SPACE', outcome: 'not-executed', retriable: true };

function assertNoSpace(error: unknown): void {
  assert.throws(() => {
    throw error;
  }, noSpace);
}

test('S27: a full disk refuses only batches, and only until there is room again', async (context) => {
  const directory = smallDisk(context, 1);
  if (directory === null) return;
  await Journal.format({ directory, identity: IDENTITY, segmentBytes: SEGMENT_BYTES, allowBuffered: true });
  const changes = spaceChanges();
  const full = await TestJournal.open(directory, { allowBuffered: true, onSpace: changes.told });
  assertNoSpace(await fill(full));
  const { index } = full.journal.sublog(0).tail;
  assert.ok(index >= 10 && index < 16);
  assertNoSpace(await changes.next());
  assert.equal(full.journal.stats().noSpace, true);
  assert.equal(full.journal.admits(1, MEBIBYTE), false);
  assert.equal(full.journal.admits(0, 0), true);
  await full.durable(full.journal.saveHardState(0, { term: 9, votedFor: null }));
  await full.durable(full.journal.truncatePrefix(0, 1, 1));
  assert.equal((await full.journal.read(0, index, 1)).length, 56 + 4 + MEBIBYTE, 'reads go on');

  resize(directory, 3);
  assert.equal(await changes.next(), null);
  assert.equal(full.journal.stats().noSpace, false);
  assert.equal(full.journal.admits(1, MEBIBYTE), true);
  await full.durable(full.journal.append(makeBatch({ firstIndex: index + 1, entryBytes: MEBIBYTE })));
  await full.journal.close();
  const again = await TestJournal.open(directory, { allowBuffered: true });
  assert.equal(again.journal.sublog(0).tail.index, index + 1);
  assert.equal(again.journal.sublog(0).hardState.term, 9);
  await again.journal.close();
});

test('S27: a journal opened on a full disk reports the shortage and still stores votes', async (context) => {
  const directory = smallDisk(context, 1);
  if (directory === null) return;
  await Journal.format({ directory, identity: IDENTITY, segmentBytes: SEGMENT_BYTES, allowBuffered: true });
  const full = await TestJournal.open(directory, { allowBuffered: true });
  await fill(full);
  const { index } = full.journal.sublog(0).tail;
  await full.journal.close();
  const changes = spaceChanges();
  const again = await TestJournal.open(directory, { allowBuffered: true, onSpace: changes.told });
  assertNoSpace(await changes.next());
  assert.throws(() => again.journal.append(makeBatch({ firstIndex: index + 1, entryBytes: MEBIBYTE })), noSpace);
  await again.durable(again.journal.saveHardState(0, { term: 9, votedFor: null }));
  assert.equal((await again.journal.read(0, index, 1)).length, 56 + 4 + MEBIBYTE);
  await again.journal.close();
});

test('S27: a log on a full disk rejects appends as not executed until a prefix is truncated', async (context) => {
  const directory = smallDisk(context, 3);
  if (directory === null) return;
  const options = { directory, create: true, segmentBytes: SEGMENT_BYTES, allowBuffered: true };
  const changes = spaceChanges();
  const log = await DurableLog.open({ ...options, onSpace: changes.told });
  const entry = new Uint8Array(MEBIBYTE / 2);
  let last = 0;
  await assert.rejects(async () => {
    for (;;) last = await log.append(entry);
  }, noSpace);
  assert.equal(log.lastIndex, last);
  assert.equal(log.stats().noSpace, true);
  await assert.rejects(log.appendBatch([entry, entry]), noSpace);
  assertNoSpace(await changes.next());
  for await (const { index, bytes } of log.read({ from: last }))
    assert.ok(index === last && bytes.length === entry.length);
  await log.truncatePrefix(last - 3);
  assert.equal(await changes.next(), null);
  assert.equal(await log.append(entry), last + 1, 'indexes go on without a gap');
  await log.close();
  const again = await DurableLog.open(options);
  assert.equal(again.lastIndex, last + 1);
  await again.close();
});

test('S27 S46: a full disk reuses truncated space although every segment holds a live entry', async (context) => {
  const directory = smallDisk(context, 4);
  if (directory === null) return;
  const changes = spaceChanges();
  const options = { directory, create: true, segmentBytes: SEGMENT_BYTES, allowBuffered: true, onSpace: changes.told };
  const log = await DurableLog.open(options);
  const entry = new Uint8Array(MEBIBYTE / 2);
  let last = 0;
  await assert.rejects(async () => {
    for (let quiet = 1; ; quiet += 1) {
      await log.sublog(quiet).append(entry.subarray(0, 5));
      for (let count = 0; count < 15; count += 1) last = await log.append(entry);
    }
  }, noSpace);
  assertNoSpace(await changes.next());
  await log.truncatePrefix(last);
  assert.equal(await changes.next(), null);
  // Segments are freed one at a time. Until all are free, an append may find no room again and must be repeated.
  const repeated = async (append: () => Promise<number>): Promise<number> => {
    for (;;) {
      try {
        return await append();
      } catch (error) {
        assertNoSpace(error);
        while ((await changes.next()) !== null);
      }
    }
  };
  for (let count = 0; count < 30; count += 1) await repeated(() => log.append(entry));
  assert.equal(await repeated(() => log.sublog(1).append(entry)), 2);
  await log.close();
});

for (const restarts of [false, true]) {
  test(`S27: a snapshot that is too large for the disk gives its space back${restarts ? ' after a restart' : ''}`, {
    timeout: 60_000,
  }, async (context) => {
    const directory = smallDisk(context, 9);
    if (directory === null) return;
    const options = { directory, create: true, segmentBytes: SEGMENT_BYTES, allowBuffered: true };
    const pieces = (count: number): Uint8Array[] => Array(count).fill(Buffer.alloc(MEBIBYTE, count));
    await using first = await DurableLog.open(options);
    await first.saveSnapshot(() => ({ index: 0, pieces: pieces(30) }));
    await assert.rejects(
      first.saveSnapshot(() => ({ index: 0, pieces: pieces(200), immutable: true })),
      noSpace,
    );
    if (restarts) await first.close();
    await using log = restarts ? await DurableLog.open(options) : first;
    while (log.stats().segments > 4 || log.stats().noSpace) await setTimeout(5, null, { signal: context.signal });
    await log.append(Buffer.from('appends go on'));
    let kept = 0;
    for await (const piece of log.snapshot ?? []) kept += Number(piece[0] === 30);
    assert.equal(kept, 30);
    await log.saveSnapshot(() => ({ index: 1, pieces: pieces(20) }));
  });
}

test('S27: an append larger than a segment is refused until the disk has room for all of it', async (context) => {
  const directory = smallDisk(context, 1);
  if (directory === null) return;
  await Journal.format({ directory, identity: IDENTITY, segmentBytes: SEGMENT_BYTES, allowBuffered: true });
  const changes = spaceChanges();
  const open = await TestJournal.open(directory, { allowBuffered: true, onSpace: changes.told });
  const batches = Array.from({ length: 20 }, (_, at) => makeBatch({ firstIndex: at + 1, entryBytes: MEBIBYTE }));
  const admitsAll = (): boolean => open.journal.admits(batches.length, Buffer.concat(batches).length);
  assert.equal(admitsAll(), false);
  assertNoSpace(await changes.next());
  await open.durable(open.journal.saveHardState(0, { term: 9, votedFor: null }));
  resize(directory, 4);
  assert.equal(await changes.next(), null);
  assert.equal(admitsAll(), true);
  await open.durable(batches.map((batch) => open.journal.append(batch)).at(-1)!);
  await open.journal.close();
});

test('S33: a journal on a read-only file system can be inspected and read, but not written', async (context) => {
  const directory = temporaryDirectory();
  await using log = await DurableLog.open({ directory, create: true });
  await Promise.all([log.append(Buffer.from('a')), log.close()]);
  if (!mount(context, directory, '--bind', directory)) return;
  execFileSync('mount', ['-o', 'remount,ro,bind', directory]);
  await assert.rejects(TestJournal.open(directory), (error: Error & { code?: string }) => {
    assert.equal(error.code, 'READ_ONLY');
    assert.ok(error.message.includes(directory), error.message);
    return true;
  });
  assert.equal((await inspectDirectory(directory)).verdict, 'clean');
  await using view = await DurableLog.openReadOnly({ directory });
  assert.equal((await view.get(1))?.length, 1);
});
