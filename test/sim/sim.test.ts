/**
 * The simulator's main test: thousands of seeds with random faults (run.ts explains a run). The faults that a seed may
 * pick cover these labels of docs/internals/rules.md: P01–P03, P05–P08, P10–P15, P18–P20, P22–P25, P30, P32–P34, P36,
 * S23, S27, S44–S45.
 */

import assert from 'node:assert/strict';
import { randomInt } from 'node:crypto';
import { describe, test } from 'node:test';
import { budget, SOAK_MINUTES } from '../harness/tier.ts';
import { realCores } from './cores.ts';
import { STAGES } from './faults.ts';
import { FAULT_KINDS } from './plan.ts';
import { checkSeeds, reportFailure } from './report.ts';
import { type RunResult, runSeed } from './run.ts';

const SEEDS = 3700;

/** Important branches that a cluster without faults does not take. */
const RARE = [
  'crash with writes in flight',
  'append conflict',
  'scribe truncates',
  'worker truncates',
  'worker sends fetch',
  'worker sends read',
  'scribe fetches',
  'read conflict',
  'read unable',
  'vote leader-live',
  'vote already-voted',
  'vote log-behind',
  'vote stale-term',
  'wall clock jumps',
  'append not stored',
  'unheard for want of room',
  'record waits for room',
  'start refused for want of room',
] as const;

describe('simulator', () => {
  const results: RunResult[] = [];
  const sum = (of: (result: RunResult) => number): number => results.reduce((total, result) => total + of(result), 0);

  test(`P06 P13 P23 P30 P32 P34 S23 S27 S44 S45: ${SEEDS} seeds keep every invariant`, () => {
    results.push(...checkSeeds(SEEDS));
  });

  test('the seeds inject every kind of fault many times', () => {
    for (const kind of FAULT_KINDS)
      assert.ok(sum(({ faults }) => faults.get(kind) ?? 0) > SEEDS / 4, `too few of ${kind}`);
  });

  test('the seeds elect more than three leaders each on average', () => {
    assert.ok(sum(({ elections }) => elections) > 3 * SEEDS, 'elections');
  });

  test('some seeds run without any fault', () => {
    assert.ok(results.filter(({ faults }) => faults.size === 0).length > SEEDS / 20, 'seeds without faults');
  });

  test('the seeds execute more than fifty client operations each on average', (context) => {
    assert.ok(sum(({ executed }) => executed) > 50 * SEEDS, 'operations executed');
    context.diagnostic(
      `${sum(({ events }) => events)} events, ${Math.round(sum(({ simulatedMillis }) => simulatedMillis) / 1000)} s simulated`,
    );
  });

  test('the seeds reach every rare branch', () => {
    for (const branch of RARE)
      assert.ok(
        results.some(({ reached }) => reached.has(branch)),
        `never reached: ${branch}`,
      );
  });

  test('every kind of fault happens at every stage of the protocol', (context) => {
    const atlas = new Map<string, number>();
    for (const result of results)
      for (const [place, times] of result.atlas) atlas.set(place, (atlas.get(place) ?? 0) + times);
    const places = FAULT_KINDS.flatMap((kind) => STAGES.map((stage) => `${kind} while ${stage}`));
    for (const place of places) assert.ok((atlas.get(place) ?? 0) > 0, `never: ${place}`);
    const rarest = places.sort((left, right) => (atlas.get(left) ?? 0) - (atlas.get(right) ?? 0)).slice(0, 3);
    context.diagnostic(`rarest: ${rarest.map((place) => `${place} ${atlas.get(place)}`).join(', ')}`);
  });

  test('every hundredth seed gives the same result when it is run again', () => {
    for (let seed = 1; seed <= SEEDS; seed += 100) {
      const again = runSeed(seed, realCores);
      assert.deepEqual(again, results[seed - 1], `seed ${seed}`);
    }
  });

  test('further seeds keep every invariant, for as long as a soak lasts', (context) => {
    const end = performance.now() + SOAK_MINUTES * 60_000;
    const first = SEEDS + budget(1, randomInt(2 ** 40));
    let seed = first;
    do {
      const result = runSeed(seed++, realCores);
      if (result.violation !== null) assert.fail(reportFailure(result, realCores));
    } while (performance.now() < end);
    context.diagnostic(`seeds ${first} to ${seed - 1}`);
  });
});
