/** Retention on a real folder, in which entry n was written on day n. */
import assert from 'node:assert/strict';
import { rmSync, truncateSync, utimesSync, writeFileSync } from 'node:fs';
import { test } from 'node:test';
import type { Archive } from '../../../src/ops/archive/archive.ts';
import { packKey, partKey, uploadOf } from '../../../src/ops/archive/format/names.ts';
import { DAY_MILLIS } from '../../../src/ops/archive/plan/retention.ts';
import { holesOf, spansOf } from '../../../src/ops/archive/plan/spans.ts';
import { prune } from '../../../src/ops/archive/prune.ts';
import { SNAPSHOT } from '../../wire/samples.ts';
import { sourceOf } from '../operator/snapshot-sources.ts';
import { batchesOf, temporaryArchive } from './archives.ts';

const nowMillis = Date.now();
const millisOf = (day: number): number => nowMillis - (40 - day) * DAY_MILLIS;

/** Forty days, with a snapshot on days 10, 20 and 30. Pack 1 lives on; packs 2, 3 and 4 are each live at one of them. */
async function fill(archive: Archive) {
  for (const id of [1, 2, 3, 4]) await archive.putPack(id, [Buffer.from('records')]);
  for (let day = 1; day < 40; day += 5)
    await archive.putSegment({ batches: batchesOf(day, day + 4, millisOf), packs: [] });
  const put = (index: number) => {
    const configuration = { ...SNAPSHOT.configuration, id: { index: 1, term: 1 } };
    const { snapshot, blocks } = sourceOf({ id: { index, term: 1 }, timestampMillis: millisOf(index), configuration });
    return archive.putSnapshot({ snapshot, packs: { through: 1 + index / 10, live: [1, 1 + index / 10] } }, blocks());
  };
  return [await put(10), await put(20), await put(30)] as const;
}

async function summaryOf(archive: Archive) {
  const listing = await archive.list();
  assert.deepEqual(holesOf(listing), []);
  const spans = spansOf(listing).map(({ first, last }) => [first.index, last.index]);
  return { spans, packs: [...listing.packs.keys()], uploads: listing.uploads.size };
}

test('only what the newest snapshot before the time replaces is deleted', async () => {
  const made = temporaryArchive();
  const { archive } = made;
  await fill(archive);
  assert.deepEqual(await prune(archive, { days: 31, nowMillis }), { deletedObjects: 0, damage: [] });
  assert.deepEqual(await prune(archive, { days: 11, nowMillis }), { deletedObjects: 7, damage: [] });
  assert.deepEqual(await summaryOf(archive), { spans: [[20, 40]], packs: [1, 3, 4], uploads: 2 });
  await prune(archive, { days: 1, nowMillis: nowMillis + 1000 * DAY_MILLIS });
  assert.deepEqual(await summaryOf(archive), { spans: [[30, 40]], packs: [1, 4], uploads: 1 });
  const { segments } = await archive.list({ fromIndex: 35, untilIndex: 34 });
  assert.deepEqual(
    segments.map(({ firstIndex }) => firstIndex),
    [31],
  );
});

test('a snapshot that is damaged, or has lost a pack, replaces nothing', async () => {
  const made = temporaryArchive();
  const { archive } = made;
  const [, second] = await fill(archive);
  rmSync(made.pathOf(packKey(4)));
  truncateSync(made.pathOf(partKey(uploadOf(second), 0)), 40);
  const { damage } = await prune(archive, { days: 1, nowMillis });
  assert.match(damage.join('\n'), /packs\/0+4 is missing.*\n.*parts\/0+20-.* is damaged/);
  assert.deepEqual(await summaryOf(archive), { spans: [[10, 40]], packs: [1, 2, 3], uploads: 3 });
});

test('what an upload has left goes a day after its last write, and what is not ours stays', async () => {
  const made = temporaryArchive();
  await fill(made.archive);
  const [slow, dead] = [5, 6].map((index) => uploadOf({ index, tag: 'a'.repeat(16) })) as [string, string];
  const old = [partKey(slow, 0), partKey(dead, 0), `${packKey(8)}.00.unfinished`, 'packs/notes.txt'];
  const recent = [partKey(slow, 1), `${packKey(9)}.00.unfinished`];
  for (const name of [...old, ...recent]) writeFileSync(made.pathOf(name), 'bytes');
  for (const name of old) utimesSync(made.pathOf(name), new Date(millisOf(38)), new Date(millisOf(38)));
  await prune(made.archive, { days: 11, nowMillis });
  assert.deepEqual(
    [...old, ...recent].filter((name) => !made.names().includes(name)),
    old.slice(1, 3),
  );
});
