/** Tests the comparison of benchmark reports and the regression gate, on made-up runs. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { rangeOf } from '../../../src/tools/bench/answer.ts';
import {
  type Contender,
  commonAnswers,
  comparisonOf,
  differenceOf,
  gateOf,
  parseRun,
} from '../../../src/tools/bench/compare.ts';
import { BUSY_HOSTS, madeUpRun } from './made-up-run.ts';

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
const differences = (...pair: Contender[]) => commonAnswers(pair).map((answers) => differenceOf(answers, pair, 1));

test('a difference counts as better or worse only if it exceeds the noise', async () => {
  assert.deepEqual(differences(steady, slower), ['unclear', 'worse', 'worse']);
  assert.deepEqual(differences(fewer, steady), ['better', 'unclear', 'unclear']);
  assert.equal(differences(steady, noisy)[1], 'unclear');
  assert.equal(differences(steady, await contender('short', [50]))[1], 'unclear');
});

test('a run on busy hosts is not called worse', () => {
  assert.equal(differences(steady, { ...fewer, run: { ...fewer.run, noise: BUSY_HOSTS } })[0], 'unclear');
});

test('a gate does not pass a run beside a baseline with too few samples', async () => {
  assert.equal(gateOf([await contender('sparse', around(12), 2), steady], 0.9).outcome, 'too noisy');
});

test('consecutive slow seconds widen the range more than scattered slow seconds', () => {
  const highOf = (isSlow: (second: number) => boolean): number =>
    rangeOf(
      1,
      around(10).map((millis, second) => (isSlow(second) ? 2 * millis : millis)),
    )![1];
  assert.ok(highOf((second) => second < 6) > 1.3 * highOf((second) => second % 4 === 0));
});

function failuresOf(all: readonly Contender[], share: number): string[] {
  const { outcome, reasons } = gateOf(all, share);
  assert.equal(outcome, 'failed');
  return reasons;
}

test('a gate fails a lower rate or a higher latency than its share allows', () => {
  assert.deepEqual(failuresOf([steady, steady, fewer], 0.9), [
    'fewer: "Throughput" is 50 writes/s instead of 100 writes/s',
  ]);
  assert.equal(failuresOf([steady, slower], 0.9).length, 2);
  assert.equal(gateOf([steady, slower], 0.8).outcome, 'passed');
});

for (const [ratio, spread, busy, outcome] of [
  [0.95, 1.02, 'no', 'passed'],
  [0.85, 1.02, 'no', 'failed'],
  [0.95, 1.2, 'no', 'too noisy'],
  [0.55, 1.36, 'no', 'failed'], // the two ranges touch
  [0.55, 2, 'no', 'too noisy'],
  [0.3, 1.02, 'the new', 'too noisy'],
  [0.95, null, 'no', 'too noisy'],
  [0.95, 1.02, 'the old', 'too noisy'],
  [0.85, 1.02, 'the old', 'failed'],
  [0.95, 1.02, 'the new', 'passed'],
  [0.85, 1.02, 'the new', 'too noisy'],
] as const)
  test(`a gate of 0.9 says "${outcome}" to ${ratio}, with a spread of ${spread} and ${busy} run on busy hosts`, () => {
    const runOf = (name: string, value: number): Contender => {
      const range = spread && ([value / spread, value * spread] as const);
      const answers = [{ ...steady.run.answers[0]!, value, range }];
      return { name, run: { ...steady.run, answers, noise: name === busy ? BUSY_HOSTS : [] } };
    };
    assert.equal(gateOf([runOf('the old', 100), runOf('the new', 100 * ratio)], 0.9).outcome, outcome);
  });

test('a gate fails a run that went wrong', () => {
  const failure = (change: object): string =>
    failuresOf([steady, { name: 'new', run: { ...steady.run, ...change } }], 0.9).join();
  assert.match(failure({ isComplete: false }), /Stopped early/);
  assert.match(failure({ answers: steady.run.answers.slice(1) }), /Throughput.*not measured/);
  assert.match(failure({ steps: [{ ...steady.run.steps[0], utilization: [] }] }), /not seen to lead/);
  assert.match(failure({ readBack: { ...steady.run.readBack, found: 1 } }), /Writes lost/);
});

const changed = (change: Partial<Contender['run']>) => ({ name: 'other', run: { ...steady.run, ...change } });
const valued = (value: number) => changed({ answers: [{ ...steady.run.answers[0]!, value, range: [0, 200] }] });

test('a gate fails a baseline that went wrong', () => {
  assert.match(failuresOf([changed({ isComplete: false }), steady], 0.9).join(), /^other: Stopped early/);
  assert.match(failuresOf([valued(0), steady], 0.9).join(), /^other: .*was not found/);
});

test('a search that found no rate fails a gate only if its hosts were quiet', () => {
  const searched = (value: number, noise: typeof BUSY_HOSTS) =>
    changed({ p99Micros: 1000, noise, answers: [{ ...steady.run.answers[0]!, kind: 'within-p99', value }] });
  assert.match(failuresOf([searched(100, []), searched(0, [])], 0.9).join(), /No rate within/);
  assert.equal(gateOf([searched(100, []), searched(0, BUSY_HOSTS)], 0.9).outcome, 'too noisy');
  assert.deepEqual(differences(searched(100, []), searched(0, BUSY_HOSTS)), ['unclear']);
  assert.equal(gateOf([searched(0, BUSY_HOSTS), searched(100, [])], 0.9).outcome, 'too noisy');
});

test('a gate fails a run of another workload', () => {
  const steps = steady.run.steps.map((it) => ({ ...it, load: { ...it.load, workload: 'journal' as const } }));
  assert.match(failuresOf([steady, changed({ steps })], 0.9).join(), /journal .* instead of append/);
});

test('a gate fails a collapse of throughput, however wide its range is', () => {
  assert.match(failuresOf([valued(100), valued(10)], 0.9).join(), /10 writes\/s instead of 100 writes\/s/);
});

test('a comparison with prices names the fastest and the cheapest contender separately', () => {
  const { tiles } = comparisonOf([
    { ...steady, price: 3.6 },
    { ...fewer, price: 0.9 },
  ]);
  assert.deepEqual(
    tiles.map(({ value }) => value),
    ['The runs differ', 'steady wins', 'fewer wins'],
  );
  assert.equal(tiles[2]?.note, '10 for steady\n5 for fewer');
});

test('a run without a rate has no cost, and never wins', () => {
  const cost = (...rates: number[]) =>
    comparisonOf(rates.map((rate, at) => ({ ...valued(rate), name: 'ab'[at]!, price: 3.6 }))).tiles[2]!;
  assert.equal(cost(0, 0).value, 'None in any run');
  assert.deepEqual(cost(0, 100), { label: 'Cost/million', value: 'b wins', note: 'no rate for a\n10 for b' });
});

test('parseRun refuses text that is not a valid report', () => {
  const text = JSON.stringify(steady.run);
  assert.ok(parseRun(text));
  const damaged = ['schema', 'scribes":[', 'value"', 'errors'].map((field) => text.replace(`"${field}`, `"x${field}`));
  for (const wrong of ['', 'null', '{}', ...damaged]) assert.equal(parseRun(wrong), null);
});
