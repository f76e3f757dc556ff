/** Tests the in-memory parts of the archive service in isolation. The tests in sim/system run the whole service. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Batch } from '../../../src/core/types.ts';
import { WaitingCatalogs } from '../../../src/node/scribe/blobs/data-blob-retention.ts';
import { DataBlobTable } from '../../../src/ops/archive/service/prerequisites.ts';
import { Tail } from '../../../src/ops/archive/service/tail.ts';
import { encodeBatch } from '../../../src/wire/batch/batch.ts';
import { encodeEntry } from '../../../src/wire/batch/entries.ts';

const KIBIBYTE = 1024;

const batchAt = (firstIndex: number, bytes = 10): Batch => {
  const entries = encodeEntry(Buffer.alloc(bytes, firstIndex));
  return encodeBatch({ kind: 'command', term: 2, firstIndex, count: 1, timestampMillis: 0, section: entries });
};
const indexesOf = (batches: readonly Batch[]): number[] => batches.map(({ firstIndex }) => firstIndex);

test('the tail yields a segment after a delay, intact although batches and slabs are reused', () => {
  let now = 0;
  const tail = new Tail({ now: () => now, setTimer: () => () => {} });
  const add = (index: number): void => {
    const batch = batchAt(index, 400 * KIBIBYTE);
    tail.add(batch);
    batch.bytes.fill(0);
  };
  for (const index of [1, 2, 3]) add(index);
  assert.deepEqual(tail.take(), []);
  now = 1000;
  assert.deepEqual(indexesOf(tail.take()), [1, 2, 3]);
  const many = Array.from({ length: 16 }, (_, at) => 4 + at);
  for (const index of many) add(index);
  const large = tail.take();
  tail.release(3);
  for (const index of [20, 21, 22, 23]) add(index);
  assert.deepEqual(indexesOf(large), many);
  for (const { firstIndex, bytes } of large)
    assert.ok(Buffer.from(bytes).equals(batchAt(firstIndex, 400 * KIBIBYTE).bytes));
});

test('a full tail drops its oldest batches', () => {
  const tail = new Tail({ now: () => 0, setTimer: () => () => {} });
  const batch = batchAt(1, 900 * KIBIBYTE);
  for (let firstIndex = 1; firstIndex <= 100; firstIndex++) tail.add({ ...batch, firstIndex });
  assert.ok(tail.first!.firstIndex > 50);
  tail.skipThrough({ index: 90, term: 2 });
  assert.equal(tail.first?.firstIndex, 91);
});

test('the table lists a data blob wherever it may have been committed or live, even if no catalog showed it', () => {
  const table = new DataBlobTable();
  table.learn({ index: 30, through: 20, live: [20], open: [] }, [10, 20, 28]);
  assert.deepEqual(
    [table.committedIn(1, 9), table.committedIn(11, 19), table.committedIn(25, 30)],
    [[], [10], [10, 20]],
  );
  table.learn({ index: 50, through: 28, live: [28], open: [] }, [10, 20, 28]);
  assert.deepEqual([table.committedIn(29, 40), table.committedIn(51, 60)], [[10, 20, 28], []]);
  assert.deepEqual([table.liveAt(15), table.liveAt(40), table.liveAt(50)], [[10], [20, 28], [28]]);
  assert.deepEqual(table.forgetBefore(40), [10]);
});

test('the table lists a data blob only once it is closed, and not for entries too late to commit it', () => {
  const table = new DataBlobTable();
  const ids = Array.from({ length: 40 }, (_, at) => 10 + at);
  table.learn({ index: 60, through: 49, live: ids, open: [48] }, ids);
  assert.deepEqual([table.committedIn(45, 45)[0], table.committedIn(1, 60).includes(48)], [13, false]);
  assert.deepEqual([table.isOpenAt(47), table.isOpenAt(48)], [false, true]);
  const closed = { index: 70, through: 49, live: [], open: [] };
  assert.ok(table.hasUnnoted(closed));
  table.learn(closed, ids);
  assert.deepEqual([table.committedIn(61, 70), table.liveAt(65), table.hasUnnoted(closed)], [[48], ids, false]);
});

test('a scribe deletes by a catalog once that is archived, or earlier if dead data blobs take too much space', () => {
  const waiting = new WaitingCatalogs();
  const calm = { maxUnarchivedBytes: 100, deadBytes: 100, isShortOfSpace: false };
  const dueAt = (archived: number, more = {}) => waiting.takeDue({ ...calm, archived, ...more })?.index;
  const add = (index: number) => waiting.add({ index, through: index, live: [], open: [] });
  assert.deepEqual([10, 20, 30, 25].map(add), [true, true, true, false]);
  assert.deepEqual([dueAt(9), dueAt(29), dueAt(29), dueAt(30), dueAt(30)], [undefined, 10, undefined, 30, undefined]);
  add(40);
  assert.deepEqual(
    [dueAt(0, { isShortOfSpace: true, deadBytes: 0 }), dueAt(0, { isShortOfSpace: true })],
    [undefined, 40],
  );
  add(50);
  assert.equal(dueAt(0, { deadBytes: 101 }), 50);
});
