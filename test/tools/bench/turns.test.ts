/** Tests the comparison of two sides in turns, on made-up runs of a host whose speed changes from round to round. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { gateOf } from '../../../src/tools/bench/compare.ts';
import { inTurns } from '../../../src/tools/bench/turns.ts';
import { madeUpRun } from './made-up-run.ts';

const HOST_SPEEDS = [1, 0.3, 0.9, 0.2, 0.6, 1, 0.4, 0.8];

/** Returns the outcome of `--fail-below 0.9`, if the second side has `ratioIn(round)` times the speed of the first. */
async function outcomeOf(ratioIn: (round: number) => number): Promise<string> {
  const runs = await inTurns(HOST_SPEEDS.length, (side, round) => {
    const speed = HOST_SPEEDS[round]! * (side === 0 ? 1 : ratioIn(round));
    return madeUpRun({ queueDepth: 8, callsPerSecond: 4000 * speed, millis: Array(3).fill(1 / speed) });
  });
  return gateOf(
    runs.map((run, side) => ({ name: `side ${side}`, run })),
    0.9,
  ).outcome;
}

test('a host whose speed varies fivefold hides neither an equal nor a slower side', async () => {
  assert.equal(await outcomeOf(() => 1), 'passed');
  assert.equal(await outcomeOf(() => 0.75), 'failed');
});

test('ratios on both sides of the threshold give no verdict', async () => {
  assert.equal(await outcomeOf((round) => (round % 2 === 0 ? 0.75 : 1.25)), 'too noisy');
});
