/** Tests what the burn-in and the power test conclude from their measurements, and their formats. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { describeHeadline } from '../../../src/cli/report-text.ts';
import { burnInPage, powerPage } from '../../../src/tools/drive/pages.ts';
import {
  type PowerRun,
  parsePowerJob,
  parsePowerMessage,
  parsePowerRun,
} from '../../../src/tools/drive/power-format.ts';
import { judge } from '../../../src/tools/drive/power-test.ts';
import { dropsOf, recordsOf, Series, secondsOf } from '../../../src/tools/load/series.ts';
import { Values } from '../../../src/tools/load/values.ts';
import { golden } from './golden.ts';

function pointsOf(seconds: number, rateAt: (second: number) => number) {
  const series = new Series();
  for (let second = 0; second < seconds; second += 1)
    series.add({ seconds: 1, records: rateAt(second), p50Micros: 1, p99Micros: 2, maxMicros: second === 77 ? 999 : 3 });
  return series.points;
}

test('the points of a whole day are few, and lose neither a record nor a stall', () => {
  const points = pointsOf(86_400, () => 10);
  assert.ok(points.length <= 2000);
  assert.deepEqual([secondsOf(points), recordsOf(points)], [86_400, 864_000]);
  assert.equal(points.filter(({ maxMicros }) => maxMicros === 999).length, 1);
});

for (const [name, rateAt, expected] of [
  ['no drop in a steady rate', () => 500, []],
  ['the end of a cache once', (second) => (second < 200 ? 2000 : 500), [200]],
  ['the ends of a cache and of a credit', (second) => (second < 20 ? 2000 : second < 6400 ? 500 : 100), [20, 6400]],
] satisfies [string, (second: number) => number, number[]][])
  test(`a burn-in of ten hours finds ${name}`, () => {
    assert.deepEqual(
      dropsOf(pointsOf(600, rateAt), pointsOf(36_000, rateAt)).map(({ seconds }) => seconds),
      expected,
    );
  });

test('the report of a burn-in leads with its doubt, verdict, sustained rate and limit', () => {
  const page = burnInPage(golden('burn-in', 2));
  assert.match(
    describeHeadline(page).replaceAll(/\s+/g, ' '),
    /^! Other programs .* Valid: 1 of 1 passes .* After the drop 125 MiB\/s.* from 500 MiB\/s to 125 MiB\/s at 1 min.* Limit The drive/,
  );
  assert.equal(page.tiles[0]!.health, 'warning');
});

test('the rate to plan with is that after the drop, even if later passes are fast again', () => {
  const report = golden('burn-in', 2);
  const { tiles } = burnInPage({ ...report, points: [...report.points, { ...report.points[0], records: 9e6 }] });
  assert.deepEqual([tiles[1]!.label, tiles[1]!.value], ['After the drop', '125 MiB/s']);
});

test('a stall of a second is a doubt about a valid burn-in', () => {
  const doubtsAfter = (longestStallSeconds: number) =>
    burnInPage({ ...golden('burn-in', 2), noise: [], longestStallSeconds }).warnings.join();
  assert.equal(doubtsAfter(0.9), '');
  assert.match(doubtsAfter(1), /^The drive stalled/);
});

const KEPT: PowerRun = golden('power-cut');
const found = KEPT.found!;
const unopened = { intact: 0, lastIndex: null, problem: 'the journal cannot be opened' };

for (const [name, change, expected] of [
  ['nothing was acknowledged', { acknowledged: 0 }, /^unknown: no write/],
  ['nothing was read', { found: null }, /^unknown: .* not been read/],
  ['the boot id is the same', { found: { ...found, bootId: KEPT.started!.bootId } }, /^unknown: .* did not restart/],
  ['the host restarted only later', { ending: 'survived' }, /^unknown: .* did not restart/],
  ['the writer ended first', { ending: 'stopped' }, /^unknown: the writer stopped/],
  ['the recorder was killed', { ending: null }, /^unknown: the end .* not recorded/],
  [
    'the network failed first',
    { found: { ...found, records: { ...found.records!, lastIndex: 20_300 } } },
    /^unknown: the connection broke 300 writes/,
  ],
  [
    'later writes are damaged',
    { found: { ...found, records: unopened, repairableIndex: 20_000 } },
    /^unknown: .* comes after/,
  ],
  ['recorded writes are damaged', { found: { ...found, records: unopened, repairableIndex: 19_999 } }, /^lost/],
] satisfies [string, Partial<PowerRun>, RegExp][])
  test(`a power test does not say "kept" if ${name}`, () => {
    const { verdict, reason } = judge({ ...KEPT, ...change });
    assert.match(`${verdict}: ${reason}`, expected);
  });

test('the golden report, job, messages and record of a power test keep their meaning', () => {
  assert.deepEqual(powerPage(parsePowerRun(JSON.stringify(KEPT))!, '').report, KEPT);
  const { job, messages, firstRecord } = golden('power-job');
  assert.deepEqual(parsePowerJob(JSON.stringify(job)), job);
  for (const message of messages) assert.deepEqual(parsePowerMessage(JSON.stringify(message)), message);
  assert.equal(new Values(job.load).make(1).toString('hex'), firstRecord);
});

test('torn messages, other versions and a seed that names another directory are refused', () => {
  for (const line of ['{"acknowledged":12', 'null', '7', '{"acknowledged":-1}', '{"acknowledged":1,"started":0}'])
    assert.equal(parsePowerMessage(line), null, line);
  for (const change of [{ schema: 2 }, { found: {} }, { load: { ...KEPT.load, seed: '1/../..' } }])
    assert.equal(parsePowerRun(JSON.stringify({ ...KEPT, ...change })), null);
});
