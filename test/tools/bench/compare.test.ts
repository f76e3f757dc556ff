/** Two reports compared: what is a change, what is chance, and what a condition makes of it. */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { compareRuns, holds, parseCondition, parseRun, verdictOf } from '../../../src/tools/bench/compare.ts';
import { type Change, Series } from '../../../src/tools/bench/resampling.ts';
import { madeUpRun, madeUpStep } from './made-up-run.ts';

const SECONDS = 24;

/** Latencies of `SECONDS` seconds around 10 ms, with `slow` of them twice as long: in one row, or evenly spread. */
const latencies = (slow: number, together: boolean): number[] =>
  Array.from({ length: SECONDS }, (_, second) => {
    const isSlow = together ? second < slow : second % Math.floor(SECONDS / slow) === 0;
    return (isSlow ? 20 : 10) + (second % 3) / 10;
  });

const runOf = (millis: readonly number[], callsPerSecond = 100) =>
  madeUpRun({ outstanding: 64, callsPerSecond, millis });

const comparisonOf = (before: readonly number[], after: readonly number[]) => {
  const [comparison] = compareRuns(runOf(before), runOf(after));
  assert.ok(comparison);
  return comparison;
};

test('equal loads show no difference, and others are faster or slower', () => {
  const steady = latencies(0, true);
  const slower = steady.map((millis) => millis * 1.2);
  assert.equal(verdictOf('p50', comparisonOf(steady, steady.toReversed()).changes.p50), 'no difference shown');
  assert.equal(verdictOf('p50', comparisonOf(steady, slower).changes.p50), 'slower');
  assert.equal(verdictOf('p50', comparisonOf(slower, steady).changes.p50), 'faster');
  const [fewer] = compareRuns(runOf(steady, 100), runOf(steady, 50));
  assert.equal(verdictOf('throughput', fewer!.changes.throughput), 'slower');
});

test('slow seconds in one row say less than the same seconds far apart', () => {
  const widthOf = ({ low, high }: Change): number => high / low;
  const steady = latencies(0, true);
  const together = comparisonOf(steady, latencies(6, true)).changes.p90;
  const apart = comparisonOf(steady, latencies(6, false)).changes.p90;
  assert.ok(widthOf(together) > 1.5 * widthOf(apart), `${widthOf(together)} and ${widthOf(apart)}`);
  const blockOf = (millis: readonly number[]): number =>
    new Series(madeUpStep({ outstanding: 1, callsPerSecond: 20, millis }).result.perSecond).blockSeconds;
  assert.ok(blockOf(latencies(6, true)) > blockOf(latencies(6, false)));
});

describe('a condition', () => {
  const steady = latencies(0, true);
  const comparison = comparisonOf(
    steady,
    steady.map((millis) => millis * 1.2),
  );
  for (const [text, expected] of [
    ['p99>+10%', true],
    ['p99>+30%', false],
    ['p99<-10%', false],
    ['throughput<-5%', false],
  ] as const)
    test(`${text} ${expected ? 'holds' : 'does not hold'} where latency is a fifth longer`, () => {
      assert.equal(holds(parseCondition(text)!, comparison), expected);
    });

  test('holds for no change that may be chance', () => {
    const noisy = latencies(12, true);
    const chance = comparisonOf(noisy, [...noisy.slice(0, 9), ...noisy.map((millis) => millis * 1.5).slice(9)]);
    assert.ok(chance.changes.p50.ratio > 1.1, `${chance.changes.p50.ratio}`);
    assert.equal(holds(parseCondition('p50>+10%')!, chance), false);
  });

  test('of another form is none', () => {
    for (const text of ['p98>+10%', 'p99>10', 'p99=+10%', '']) assert.equal(parseCondition(text), null);
  });
});

test('loads that are too short or that only one report has are not compared', () => {
  const long = latencies(0, true);
  assert.deepEqual(compareRuns(runOf(long), runOf(long.slice(0, 3))), []);
  assert.deepEqual(compareRuns(runOf(long), madeUpRun({ outstanding: 1, callsPerSecond: 100, millis: long })), []);
});

test('what is no report is refused', () => {
  const text = JSON.stringify(runOf([1, 1]));
  assert.ok(parseRun(text));
  for (const wrong of ['', 'null', '{}', text.replace('"schema":4', '"schema":3'), text.replace('"perSecond"', '"x"')])
    assert.equal(parseRun(wrong), null);
});
