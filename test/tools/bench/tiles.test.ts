/** Tests the tiles at the top of the pages of `bench`, its load curves and the layout of tables, on a made-up run. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isNumberColumn, unbroken } from '../../../src/ops/web/browser/data.ts';
import { loadCurves } from '../../../src/tools/bench/load-curves.ts';
import type { BenchRun } from '../../../src/tools/bench/run.ts';
import { headlineOf } from '../../../src/tools/bench/summary.ts';
import { madeUpRun } from './made-up-run.ts';

const run = await madeUpRun(
  { queueDepth: 1, callsPerSecond: 100, millis: [0.4, 0.4, 0.4] },
  { queueDepth: 64, callsPerSecond: 290, millis: [2, 2, 2] },
  { queueDepth: 512, callsPerSecond: 300, millis: [16, 16, 16] },
);
const shown = (given: BenchRun, label: string): string | undefined =>
  headlineOf(given).tiles.find((tile) => tile.label === label)?.value;

test('the tiles show the load with the lowest p99 of those that are about as fast as the fastest', () => {
  assert.equal(shown(run, 'Throughput'), '290 writes/s');
  assert.equal(shown(run, 'Latency, p99'), '2.00 ms');
});

const steps = run.steps.map((step, at) =>
  at === 1 ? { ...step, result: { ...step.result, errors: { BUSY: 1 } } } : step,
);

test('the tiles do not show a load with failed calls', () => {
  assert.equal(shown({ ...run, steps }, 'Throughput'), '300 writes/s');
});

test('the verdict reports failed calls and lost writes', () => {
  const lost = { ...run.readBack!, found: 1199 };
  assert.deepEqual(
    [run, { ...run, readBack: null }, { ...run, steps }, { ...run, steps, readBack: lost }].map((it) =>
      shown(it, 'Verdict'),
    ),
    ['✓ Verified', '✓ No errors', '! Calls failed', '✗ Writes lost'],
  );
});

test('a curve connects its loads in the order of calls in flight, even where throughput falls', () => {
  const point = (line: string, queueDepth: number, throughput: number) => ({
    line,
    queueDepth,
    throughput,
    micros: 100,
    isChosen: false,
  });
  const points = [point('a', 1, 10), point('a', 2, 40), point('a', 4, 30), point('b', 1, 30), point('b', 2, 0)];
  const { x, series } = loadCurves(points, 'p50', 'writes');
  assert.deepEqual(
    series.map(({ order }) => order?.map((at) => x.values[at])),
    [[10, 40, 30], [30]],
  );
});

test('a column counts as numeric if it has numbers, with or without units', () => {
  const isNumbers = (cell: string): boolean => isNumberColumn([['–'], [cell]], 0);
  for (const cell of ['1,024', '→ 5/s\n2.5 ms', '−3 %', '01:42', '1.6 MiB']) assert.ok(isNumbers(cell), cell);
  for (const cell of ['none', 'w1', '3 scribes', '127.0.0.1:7101', '1 at a time']) assert.ok(!isNumbers(cell), cell);
  assert.ok(isNumberColumn([['2 ms'], ['same host']], 0));
});

test('a number and its unit are joined by a no-break space', () => {
  assert.equal(unbroken('1 min 15 s ago, 3 scribes').replaceAll('\u00a0', '_'), '1_min_15_s ago, 3 scribes');
});
