/**
 * Tests the planning of restores and of retention. Property tests compare the plans for random listings with a simple
 * model that goes entry by entry. The later tests prune real folders.
 */

import assert from 'node:assert/strict';
import { rmSync, truncateSync, utimesSync, writeFileSync } from 'node:fs';
import { test } from 'node:test';
import type { Archive } from '../../../src/ops/archive/archive.ts';
import {
  dataBlobKey,
  partKey,
  pointerKeys,
  segmentKey,
  snapshotKey,
  uploadOf,
} from '../../../src/ops/archive/format/names.ts';
import { Lister } from '../../../src/ops/archive/lister.ts';
import { planRestore, type RestorePlan, type Until } from '../../../src/ops/archive/plan/restore.ts';
import { DAY_MILLIS, replacedBy } from '../../../src/ops/archive/plan/retention.ts';
import { holesOf, type Restorable, spansOf } from '../../../src/ops/archive/plan/spans.ts';
import { prune } from '../../../src/ops/archive/prune.ts';
import { historyFrom, historyOfOneCode } from '../../../src/ops/operator/archive/history.ts';
import { verifyArchive } from '../../../src/ops/operator/archive/verify.ts';
import { fc } from '../../harness/property.ts';
import { SNAPSHOT } from '../../wire/samples.ts';
import { sourceOf } from '../operator/snapshot-sources.ts';
import { batchesOf, temporaryArchive } from './archives.ts';
import { listingOf } from './listing.ts';

const END = 24;
const RUNS = { numRuns: 300 };
const from = (first: number, last: number): number[] => Array.from({ length: last - first + 1 }, (_, at) => first + at);
/** Pairs of entries share a time, and odd times have no entry. */
const millisOf = (index: number): number => 2 * Math.ceil(index / 2);
const anIndex = fc.integer({ min: 1, max: END });

const aSegment = fc.tuple(anIndex, fc.nat(6)).map(([firstIndex, more]) => {
  const lastIndex = Math.min(END, firstIndex + more);
  return { firstIndex, lastIndex, firstMillis: millisOf(firstIndex), lastMillis: millisOf(lastIndex) };
});
const aSnapshot = anIndex.map((index) => ({ index, millis: millisOf(index), tag: '0'.repeat(16), parts: 1 }));
const aListing = fc.record({
  segments: fc.array(aSegment, { maxLength: 16, size: 'max' }),
  snapshots: fc.array(aSnapshot, { maxLength: 4 }),
});

const hasEntry = ({ segments }: Pick<Restorable, 'segments'>, index: number): boolean =>
  segments.some(({ firstIndex, lastIndex }) => firstIndex <= index && index <= lastIndex);
const hasSnapshot = ({ snapshots }: Restorable, index: number): boolean => snapshots.some((one) => one.index === index);
const canRestore = (listing: Restorable, index: number): boolean =>
  index === 0 || hasSnapshot(listing, index) || (hasEntry(listing, index) && canRestore(listing, index - 1));
const restorable = (listing: Restorable): number[] => from(1, END).filter((index) => canRestore(listing, index));

/** The index at which a restore that follows the plan ends. */
function carryOut({ snapshot, segments }: RestorePlan, until?: Until): number {
  const isWanted = (index: number): boolean =>
    until === undefined || ('index' in until ? index <= until.index : millisOf(index) <= until.millis);
  let index = snapshot?.index ?? 0;
  assert.ok(isWanted(index));
  for (const { firstIndex, lastIndex } of segments) {
    assert.ok(firstIndex <= index + 1 && lastIndex > index, 'each segment goes on from the last');
    while (index < lastIndex && isWanted(index + 1)) index += 1;
  }
  return index;
}

test('spans cover exactly the restorable indexes, and holes exactly the later missing entries', () => {
  const property = fc.property(aListing, (listing) => {
    const indexes = restorable(listing);
    assert.deepEqual(
      spansOf(listing).flatMap(({ first, last }) => from(first.index, last.index)),
      indexes,
    );
    const end = from(0, END).findLast((index) => hasEntry(listing, index) || hasSnapshot(listing, index)) ?? 0;
    const missing = from((indexes[0] ?? 0) + 1, end).filter((index) => !hasEntry(listing, index));
    assert.deepEqual(
      holesOf(listing).flatMap(({ firstIndex, lastIndex }) => from(firstIndex, lastIndex)),
      missing,
    );
  });
  fc.assert(property, RUNS);
});

test('planRestore reaches every restorable index, and otherwise names the nearest restorable index', () => {
  const property = fc.property(aListing, (listing) => {
    const indexes = restorable(listing);
    for (const index of from(1, END + 1)) {
      const plan = planRestore(listing, { index });
      assert.equal(plan.kind === 'plan', indexes.includes(index));
      if (plan.kind === 'plan') assert.equal(carryOut(plan, { index }), index);
      else if (plan.kind === 'tooEarly') assert.ok(plan.first.index === indexes[0] && index < plan.first.index);
      else if (plan.kind === 'empty') assert.deepEqual([...listing.segments, ...listing.snapshots], []);
      else
        assert.equal(
          plan.last?.index,
          indexes.findLast((one) => one < index),
        );
    }
  });
  fc.assert(property, RUNS);
});

test('a restore includes every archived entry up to its time, or all entries if it has no limit', () => {
  const property = fc.property(aListing, (listing) => {
    const end = from(0, END).findLast((index) => hasEntry(listing, index) || hasSnapshot(listing, index)) ?? 0;
    for (const millis of from(0, END + 1)) {
      const plan = planRestore(listing, { millis });
      const index = Math.min(end, from(0, END).findLast((one) => millisOf(one) <= millis)!);
      if (plan.kind === 'plan') assert.equal(carryOut(plan, { millis }), index);
      else assert.ok(index === 0 || !canRestore(listing, index) || !hasEntry(listing, index + 1), plan.kind);
    }
    const plan = planRestore(listing);
    assert.equal(plan.kind === 'plan' && carryOut(plan), end > 0 && canRestore(listing, end) && end);
  });
  fc.assert(property, RUNS);
});

test('one generation restores the same as the whole listing, even with lost or dangling pointers', async () => {
  const property = fc.asyncProperty(aListing, fc.array(aSnapshot), anIndex, async (whole, pointed, at) => {
    const heads = whole.snapshots.flatMap((name) => [snapshotKey(name), partKey(uploadOf(name), 0)]);
    const keys = [...new Set([...whole.segments.map(segmentKey), ...heads, ...pointed.flatMap(pointerKeys)])].sort();
    const lister = new Lister(async function* (folder, after = '') {
      for (const key of keys) if (key.startsWith(folder) && key > after) yield { key, bytes: 1, writtenMillis: 0 };
    }, false);
    for (const until of [undefined, { index: at }, { millis: at }]) {
      const [part, all] = [await lister.generationAt(until), whole]
        .map((names) => planRestore(names, until))
        .map((plan) => (plan.kind === 'plan' ? carryOut(plan, until) : plan.kind));
      assert.equal(part, all);
    }
    const seen = new Set<string>();
    for await (const { segments } of lister.generations(null)) for (const name of segments) seen.add(segmentKey(name));
    assert.deepEqual(seen, new Set(whole.segments.map(segmentKey)));
  });
  await fc.assert(property, RUNS);
});

test('retention never deletes what a restore still needs, wherever it is interrupted', async () => {
  // Data blob n is committed by entry n, and is live for `lengths[n - 1]` entries.
  const someDataBlobs = fc.array(fc.integer({ min: 1, max: END }), { minLength: END, maxLength: END });
  const someOrder = fc.array(fc.nat(), { minLength: 80, maxLength: 80 });
  const property = fc.asyncProperty(
    aListing,
    anIndex,
    someDataBlobs,
    someOrder,
    async (whole, sinceMillis, lengths, order) => {
      const liveAt = (index: number): number[] => from(1, index).filter((id) => index < id + lengths[id - 1]!);
      const partOf = (name: (typeof whole.snapshots)[number]): string => partKey(uploadOf(name), 0);
      const keys = [
        ...whole.segments.map(segmentKey),
        ...whole.snapshots.map(snapshotKey),
        ...whole.snapshots.map(partOf),
        ...from(1, END).map(dataBlobKey),
      ].sort();
      async function* list(folder: string) {
        for (const key of keys) if (key.startsWith(folder)) yield { key, bytes: 1, writtenMillis: 0 };
      }
      const [name] = whole.snapshots
        .filter(({ millis }) => millis <= sinceMillis)
        .sort((one, other) => other.index - one.index);
      if (name === undefined) return;
      const base = { name, dataBlobs: { through: name.index, live: liveAt(name.index) }, chunks: [] };
      const gone = new Set<string>();
      const left = (): Restorable => ({
        segments: whole.segments.filter((one) => !gone.has(segmentKey(one))),
        snapshots: whole.snapshots.filter((one) => !gone.has(snapshotKey(one))),
      });
      for await (const step of replacedBy(list, base, 2 ** 40))
        for (const key of step.toSorted((one, other) => order[step.indexOf(one)]! - order[step.indexOf(other)]!)) {
          gone.add(key);
          const needed = [...left().snapshots.map(partOf), ...restorable(left()).flatMap(liveAt).map(dataBlobKey)];
          assert.deepEqual(
            needed.filter((one) => gone.has(one)),
            [],
          );
        }
      for (const millis of from(sinceMillis, END))
        if (planRestore(whole, { millis }).kind === 'plan')
          assert.deepEqual(planRestore(left(), { millis }), planRestore(whole, { millis }));
      assert.ok(left().snapshots.every(({ index }) => index >= name.index));
      assert.ok(left().segments.every(({ lastIndex }) => lastIndex > name.index));
    },
  );
  await fc.assert(property, RUNS);
});

// Retention on a real folder, in which entry n was written on day n.

const nowMillis = Date.now();
const millisOfDay = (day: number): number => nowMillis - (40 - day) * DAY_MILLIS;

/**
 * Writes forty days of history, with snapshots on days 10, 20 and 30. Data blob 1 is live in all three snapshots. Data
 * blobs 2, 3 and 4 are each live in one snapshot.
 */
async function fill(archive: Archive) {
  for (const id of [1, 2, 3, 4]) await archive.putDataBlob(id, [Buffer.from('records')]);
  for (let day = 1; day < 40; day += 5)
    await archive.putSegment({ batches: batchesOf(day, day + 4, millisOfDay), dataBlobs: [] });
  const put = (index: number) => {
    const configuration = { ...SNAPSHOT.configuration, id: { index: 1, term: 1 } };
    const { snapshot, blocks } = sourceOf({
      id: { index, term: 1 },
      timestampMillis: millisOfDay(index),
      configuration,
    });
    return archive.putSnapshot({ snapshot, dataBlobs: { through: 1 + index / 10, live: [1, 1 + index / 10] } }, blocks);
  };
  return [await put(10), await put(20), await put(30)] as const;
}

async function summaryOf(archive: Archive) {
  const listing = await listingOf(archive);
  assert.deepEqual(holesOf(listing), []);
  const spans = spansOf(listing).map(({ first, last }) => [first.index, last.index]);
  return { spans, dataBlobs: [...listing.dataBlobs.keys()], uploads: listing.uploads.size };
}

test('pruning deletes only what the newest snapshot before the retention period replaces', async () => {
  const made = temporaryArchive();
  const { archive } = made;
  await fill(archive);
  assert.deepEqual(await prune(archive, { days: 31, nowMillis }), { deletedObjects: 0, damage: [] });
  assert.deepEqual(await prune(archive, { days: 11, nowMillis }), { deletedObjects: 10, damage: [] });
  assert.deepEqual(await summaryOf(archive), { spans: [[20, 40]], dataBlobs: [1, 3, 4], uploads: 2 });
  await prune(archive, { days: 1, nowMillis: nowMillis + 1000 * DAY_MILLIS });
  assert.deepEqual(await summaryOf(archive), { spans: [[30, 40]], dataBlobs: [1, 4], uploads: 1 });
});

test('verification reports the loss of the oldest objects, but not their deletion by retention', async () => {
  const { archive, names } = temporaryArchive();
  const [first, second] = await fill(archive);
  const losses = async () =>
    (await verifyArchive(archive)).faults.flatMap(
      (it) => /^the (.*) is missing from the archive; to continue without it/.exec(it)?.[1] ?? [],
    );
  await archive.delete([names().find((key) => key.startsWith('log/'))!, snapshotKey(first)]);
  assert.deepEqual(await losses(), ['snapshot of entry 10', 'beginning of the log']);
  await fill(archive);
  const base = { name: second, dataBlobs: (await archive.getSnapshot(second)).dataBlobs, chunks: [] };
  for await (const keys of replacedBy(archive.lister().objects, base, nowMillis))
    for (const key of keys) {
      await archive.delete([key]);
      assert.deepEqual(await losses(), [], key);
    }
});

test('readers continue across generations and stop at a hole', async () => {
  const { archive } = temporaryArchive();
  await fill(archive);
  const read = async (history: ReturnType<typeof historyFrom>): Promise<number[]> => {
    const indexes: number[] = [];
    for await (const { firstIndex } of (await history).batches()) indexes.push(firstIndex);
    return indexes;
  };
  assert.deepEqual(await read(historyFrom(archive, 20, 0)), from(11, 40));
  assert.deepEqual(await read(historyFrom(archive, 1, millisOfDay(21))), from(21, 40));
  assert.deepEqual(await read(historyOfOneCode(archive, { index: 33 })), from(1, 33));
  const { segments } = await archive.lister().generationAt({ index: 16 });
  await archive.delete(segments.filter(({ firstIndex }) => firstIndex === 16).map(segmentKey));
  assert.deepEqual(await read(historyFrom(archive, 1, 0)), from(1, 15));
  assert.deepEqual(await read(historyOfOneCode(archive, undefined)), from(21, 40));
});

test('pruning does not rely on a snapshot that is damaged or lacks a data blob', async () => {
  const made = temporaryArchive();
  const { archive } = made;
  const [, second] = await fill(archive);
  rmSync(made.pathOf(dataBlobKey(4)));
  truncateSync(made.pathOf(partKey(uploadOf(second), 0)), 40);
  const { damage } = await prune(archive, { days: 1, nowMillis });
  assert.match(damage.join('\n'), /packs\/0+4 is missing.*\n.*parts\/0+20-.* is damaged/);
  assert.deepEqual(await summaryOf(archive), { spans: [[10, 40]], dataBlobs: [1, 2, 3], uploads: 3 });
});

test('pruning deletes the old remains of interrupted uploads, and keeps foreign files', async () => {
  const made = temporaryArchive();
  await fill(made.archive);
  const [slow, dead] = [25, 6].map((index) => uploadOf({ index, tag: 'a'.repeat(16) })) as [string, string];
  const old = [partKey(slow, 0), partKey(dead, 0), `${dataBlobKey(1)}.00.unfinished`, 'packs/notes.txt'];
  const recent = [partKey(slow, 1), `${dataBlobKey(2)}.00.unfinished`];
  for (const name of [...old, ...recent]) writeFileSync(made.pathOf(name), 'bytes');
  for (const name of old) utimesSync(made.pathOf(name), new Date(millisOfDay(38)), new Date(millisOfDay(38)));
  await prune(made.archive, { days: 11, nowMillis });
  assert.deepEqual(
    [...old, ...recent].filter((name) => !made.names().includes(name)),
    old.slice(1, 3),
  );
});
