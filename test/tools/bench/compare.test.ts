/** Tests the comparison of benchmark reports and the regression gate, on made-up runs. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { rangeOf } from '../../../src/tools/bench/answer.ts';
import {
  type Contender,
  commonAnswers,
  comparisonOf,
  differenceOf,
  failuresOf,
  parseRun,
} from '../../../src/tools/bench/compare.ts';
import { madeUpRun } from './made-up-run.ts';

const around = (millis: number, length = 24): number[] =>
  Array.from({ length }, (_, second) => millis + (second % 3) / 10);

const contender = async (name: string, millis: readonly number[], callsPerSecond = 100): Promise<Contender> => ({
  name,
  run: await madeUpRun({ queueDepth: 64, callsPerSecond, millis }),
});

const steady = await contender('steady', around(10));
const slower = await contender('slower', around(12));
const fewer = await contender('fewer', around(10), 50);
const noisy = await contender('noisy', [...around(4, 11), ...around(13, 13)]);

/** Classifies the differences in throughput, p50 and p99 between two runs. */
const differences = (...pair: Contender[]) => commonAnswers(pair).map(([old, now]) => differenceOf(now!, old!));

test('a difference counts as better or worse only if it exceeds the noise', async () => {
  assert.deepEqual(differences(steady, slower), ['within the noise', 'worse', 'worse']);
  assert.deepEqual(differences(fewer, steady), ['better', 'within the noise', 'within the noise']);
  assert.equal(differences(steady, noisy)[1], 'within the noise');
  assert.equal(differences(steady, await contender('short', [50]))[1], 'too short to tell');
});

test('consecutive slow seconds widen the range more than scattered slow seconds', () => {
  const highOf = (isSlow: (second: number) => boolean): number =>
    rangeOf(
      1,
      around(10).map((millis, second) => (isSlow(second) ? 2 * millis : millis)),
    )![1];
  assert.ok(highOf((second) => second < 6) > 1.3 * highOf((second) => second % 4 === 0));
});

test('a gate fails a run below its share of the baseline, unless noise explains the difference', () => {
  assert.match(failuresOf([steady, steady, fewer], 0.9).join(), /^fewer: Throughput: .* 50\/s instead of 100\/s$/);
  assert.equal(failuresOf([steady, slower], 0.9).length, 2);
  assert.deepEqual([...failuresOf([steady, slower], 0.8), ...failuresOf([steady, noisy], 0.9)], []);
});

test('a gate fails a run that is inconclusive', () => {
  const failure = (change: object): string =>
    failuresOf([steady, { name: 'new', run: { ...steady.run, ...change } }], 0.9).join();
  assert.match(failure({ isComplete: false }), /Stopped early/);
  assert.match(failure({ answers: steady.run.answers.slice(1) }), /Throughput.*not measured/);
  assert.match(failure({ steps: [{ ...steady.run.steps[0], utilization: [] }] }), /not seen to lead/);
  assert.match(failure({ readBack: { ...steady.run.readBack, found: 1 } }), /Writes lost/);
});

const changed = (change: Partial<Contender['run']>) => ({ name: 'other', run: { ...steady.run, ...change } });
const valued = (value: number) => changed({ answers: [{ ...steady.run.answers[0]!, value, range: [0, 200] }] });

test('a gate fails a baseline that is inconclusive', () => {
  assert.match(failuresOf([changed({ isComplete: false }), steady], 0.9).join(), /^other: Stopped early/);
  assert.match(failuresOf([valued(0), steady], 0.9).join(), /^other: .*none was found/);
});

test('a gate fails a run of another workload', () => {
  const steps = steady.run.steps.map((it) => ({ ...it, load: { ...it.load, workload: 'journal' as const } }));
  assert.match(failuresOf([steady, changed({ steps })], 0.9).join(), /journal .* instead of append/);
});

test('a gate fails a collapse of throughput, however noisy the runs are', () => {
  assert.match(failuresOf([valued(100), valued(10)], 0.9).join(), /10\/s instead of 100\/s/);
});

test('a comparison with prices names the fastest and the cheapest contender separately', () => {
  const { tiles } = comparisonOf([
    { ...steady, price: 3.6 },
    { ...fewer, price: 0.9 },
  ]);
  assert.deepEqual(
    tiles.map(({ value }) => value),
    ['steady', 'fewer', 'No clear winner', 'No clear winner'],
  );
  assert.equal(tiles[1]?.note, '10 for steady\n5 for fewer');
});

test('parseRun refuses text that is not a valid report', () => {
  const text = JSON.stringify(steady.run);
  assert.ok(parseRun(text));
  const damaged = ['schema', 'scribes":[', 'value"', 'errors'].map((field) => text.replace(`"${field}`, `"x${field}`));
  for (const wrong of ['', 'null', '{}', ...damaged]) assert.equal(parseRun(wrong), null);
});
