/**
 * Whole clusters in virtual time, thousands of seeds of them: faults, healing within bounds, and a scan of what was promised.
 * Covers of the catalogue, by the kinds of fault a seed may pick: P01–P03, P05–P08, P10–P15, P18–P20, P22–P25, P30, P32–P34,
 * P36, S23, S27, S44–S45.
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

/** Branches that matter and are not taken by a cluster in peace. */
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

  test(`P06 P13 P23 P30 P32 P34 S23 S27 S44 S45: ${SEEDS} seeds keep every invariant`, () => {
    results.push(...checkSeeds(SEEDS));
  });

  test('the seeds are not idle: every kind of fault happened, leaders changed, clients were served', (context) => {
    const sum = (of: (result: RunResult) => number): number => results.reduce((total, result) => total + of(result), 0);
    for (const kind of FAULT_KINDS)
      assert.ok(sum(({ faults }) => faults.get(kind) ?? 0) > SEEDS / 4, `too few of ${kind}`);
    assert.ok(sum(({ elections }) => elections) > 3 * SEEDS, 'elections');
    assert.ok(sum(({ executed }) => executed) > 50 * SEEDS, 'operations executed');
    assert.ok(results.filter(({ faults }) => faults.size === 0).length > SEEDS / 20, 'seeds without faults');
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

  test('the atlas of faults has no white spot: every kind happened at every point of the protocol', (context) => {
    const atlas = new Map<string, number>();
    for (const result of results)
      for (const [place, times] of result.atlas) atlas.set(place, (atlas.get(place) ?? 0) + times);
    const places = FAULT_KINDS.flatMap((kind) => STAGES.map((stage) => `${kind} while ${stage}`));
    for (const place of places) assert.ok((atlas.get(place) ?? 0) > 0, `never: ${place}`);
    const rarest = places.sort((left, right) => (atlas.get(left) ?? 0) - (atlas.get(right) ?? 0)).slice(0, 3);
    context.diagnostic(`rarest: ${rarest.map((place) => `${place} ${atlas.get(place)}`).join(', ')}`);
  });

  test('one seed in a hundred, run again, is the same', () => {
    for (let seed = 1; seed <= SEEDS; seed += 100) {
      const again = runSeed(seed, realCores);
      assert.deepEqual(again, results[seed - 1], `seed ${seed}`);
    }
  });

  test('further seeds keep them too: in a soak fresh ones, for as long as it lasts', (context) => {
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
