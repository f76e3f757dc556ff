/** Tests the pure rules by which a scribe drops log and snapshots, and the holds by which readers keep them. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LogSizes } from '../../../../src/node/scribe/log-store.ts';
import { Holds } from '../../../../src/node/scribe/retention/holds.ts';
import { isShortOfSpace, snapshotReserveOf, wantsSnapshot } from '../../../../src/node/scribe/retention/log-start.ts';
import {
  type KeptSnapshot,
  nextStart,
  type RetentionFacts,
  snapshotsToDrop,
} from '../../../../src/node/scribe/retention/plan.ts';

type Facts = Partial<RetentionFacts<KeptSnapshot>>;
const MIB = 1024 * 1024;

const at = (index: number, more: Partial<KeptSnapshot> = {}): KeptSnapshot => ({
  index,
  bytes: 10,
  isWhole: true,
  retention: { bytes: 100, millis: 1000 },
  ageMillis: 0,
  logBytes: 0,
  isReached: true,
  ...more,
});
const facts = (snapshots: KeptSnapshot[], more: Facts): RetentionFacts<KeptSnapshot> => ({
  logStart: 10,
  snapshots,
  holds: [],
  longHolds: more.holds ?? [],
  archived: Number.POSITIVE_INFINITY,
  unarchivedBytes: 0,
  maxUnarchivedBytes: 5000,
  firstDamaged: Number.POSITIVE_INFINITY,
  isShortOfSpace: false,
  ...more,
});
const startOf = (later: KeptSnapshot[], more: Facts = {}) => nextStart(facts([at(10), ...later], more))?.index ?? null;
const dropped = (all: KeptSnapshot[], more: Facts = {}) => snapshotsToDrop(facts(all, more)).map(({ index }) => index);

test('the log before a snapshot stays until enough log follows it, or it is old enough', () => {
  assert.equal(startOf([at(20, { logBytes: 99, ageMillis: 999 })]), null);
  assert.equal(startOf([at(20, { logBytes: 100 }), at(30)]), 20);
  assert.equal(startOf([at(20, { ageMillis: 2000 }), at(30, { ageMillis: 1000 })]), 30);
  assert.equal(startOf([at(20, { logBytes: 100, isWhole: false })]), null);
});

test("a reader's hold keeps the log up to a limit that grows with the size of the state", () => {
  const old = { ageMillis: 5000, logBytes: 299 };
  assert.equal(startOf([at(20, old)], { holds: [19] }), null);
  assert.equal(startOf([at(20, old)], { holds: [9, 20] }), 20, 'one is lost already, the other has passed');
  assert.equal(startOf([at(20, { logBytes: 300 })], { holds: [19], longHolds: [] }), 20, 'a scribe gets less');
  const logBytes = 256 * 2 ** 20;
  assert.equal(startOf([at(20, { logBytes: logBytes - 1 })], { holds: [19] }), null, 'whatever the retention is');
  assert.equal(startOf([at(20, { logBytes })], { holds: [19] }), 20);
  assert.equal(startOf([at(20, { logBytes, bytes: logBytes / 3 })], { holds: [19] }), null);
});

test('a scribe drops held log if the snapshot asks for no retention', () => {
  assert.equal(startOf([at(20), at(30, { retention: { bytes: 0, millis: 0 } })], { holds: [10] }), 30);
});

test('a scribe drops held log if the disk is short of space', () => {
  assert.equal(startOf([at(20), at(30)], { holds: [10], isShortOfSpace: true }), 30);
});

test('a scribe drops held log that crowds out data blobs, as far as that log is archived', () => {
  assert.equal(startOf([at(20), at(30)], { holds: [10], crowdsOutDataBlobs: true, archived: 25 }), 20);
});

test('a scribe drops held log if the log does not reach the newest snapshot', () => {
  assert.equal(startOf([at(20), at(30, { isReached: false })], { holds: [10] }), 30);
});

test('a scribe moves the start of its log to the first snapshot after a damaged entry, if there is one', () => {
  assert.equal(startOf([at(20), at(30), at(40)], { firstDamaged: 21 }), 30);
  assert.equal(startOf([at(20)], { firstDamaged: 21 }), null);
});

test('a scribe moves the start of its log to the next snapshot if the current one is damaged', () => {
  assert.equal(nextStart(facts([at(10, { isWhole: false }), at(20), at(30)], {}))?.index, 20);
});

test('log that is not archived stays, up to a bound and while the disk has space', () => {
  const due = [at(20, { logBytes: 900 }), at(30, { retention: { bytes: 0, millis: 0 } })];
  assert.equal(startOf(due, { archived: 0 }), null);
  assert.equal(startOf(due, { archived: 19, unarchivedBytes: 5000 }), null);
  assert.equal(startOf(due, { archived: 29 }), 20);
  assert.equal(startOf(due, { archived: 30 }), 30);
  assert.equal(startOf(due, { archived: 19, unarchivedBytes: 5001 }), 30);
  assert.equal(startOf(due, { archived: 19, isShortOfSpace: true }), 30);
});

test("a scribe keeps the snapshot at the log's start, the next one, the newest, and those being read", () => {
  const all = [5, 10, 20, 30, 40].map((index) => at(index));
  assert.deepEqual(dropped(all), [5, 30]);
  assert.deepEqual(dropped(all, { holds: [5, 30] }), []);
  assert.deepEqual(dropped(all, { holds: [5, 30], isShortOfSpace: true }), [5, 30]);
  const damaged = (index: number) => at(index, { isWhole: false });
  assert.deepEqual(dropped([damaged(10), at(20), at(30), damaged(40)]), []);
  assert.deepEqual(snapshotsToDrop(facts([at(10), damaged(10)], {})), [damaged(10)]);
});

test('a hold expires when its reader stops reading, and sooner when its link has closed', () => {
  let now = 0;
  const holds = new Holds({ now: () => now });
  for (const reader of ['stuck', 'gone', 'busy']) holds.reads(reader, reader.length);
  now = 1000;
  holds.left('gone');
  assert.deepEqual(holds.indexes.holds, [5, 4, 4]);
  now = 30_000;
  holds.reads('busy', 7);
  assert.deepEqual(holds.indexes.holds, [5, 7]);
  now = 60_000;
  assert.deepEqual(holds.indexes.holds, [7]);
});

test("a server's hold ends when it has been sent all that it wants, and a quick reader gets a short grace", () => {
  let now = 0;
  const holds = new Holds({ now: () => now });
  holds.reads('worker', 1, { lastIndex: 9, isScribe: false });
  holds.reads('scribe', 2, { lastIndex: 9, isScribe: true });
  now = 100;
  holds.sent('scribe', 8);
  holds.sent('worker', 9);
  assert.deepEqual(holds.indexes, { holds: [1, 2], longHolds: [1] });
  now = 200;
  assert.deepEqual(holds.indexes, { holds: [2], longHolds: [] });
});

test('the size of the log after an entry follows appends and truncations', () => {
  const sizes = new LogSizes(10, 20, 1000);
  sizes.appended(21, MIB);
  sizes.appended(30, 2 * MIB);
  assert.deepEqual(
    [0, 15, 20, 21, 30].map((index) => sizes.after(index) - 2 * MIB),
    [MIB + 1000, MIB + 500, MIB, 0, -2 * MIB],
  );
  sizes.truncatedFrom(22);
  sizes.droppedThrough(20);
  assert.deepEqual([sizes.after(0), sizes.after(21)], [MIB, 0]);
  sizes.droppedThrough(100);
  sizes.appended(101, 7);
  assert.equal(sizes.after(100), 7);
});

const disk = { freeBytes: 200 * MIB, segmentBytes: 64 * MIB, isFull: false, snapshotBytes: 40 * MIB, logBytes: 0 };

test('a scribe that is short of space wants a snapshot, unless the snapshot would free nothing', () => {
  assert.equal(isShortOfSpace({ ...disk, logBytes: 90 * MIB }), false);
  assert.equal(wantsSnapshot({ ...disk, logBytes: 100 * MIB }), true);
  assert.equal(wantsSnapshot({ ...disk, isFull: true, logBytes: MIB }), false);
});

test('a scribe reserves room for a snapshot, unless the snapshot would free nothing', () => {
  assert.ok(snapshotReserveOf({ ...disk, logBytes: 10 * MIB }) > disk.snapshotBytes);
  assert.ok(snapshotReserveOf({ ...disk, logBytes: MIB }) < disk.snapshotBytes);
});
