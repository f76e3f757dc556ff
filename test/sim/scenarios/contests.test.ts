/** Faults that repeat or provoke contested elections. contests.ts has the scenarios. All times are virtual. */

import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { realCores } from '../cores.ts';
import { quantile } from '../election-times.ts';
import { contest, restartLoop, swizzle } from './contests.ts';

const TIMEOUT_MILLIS = 150;
const CONTESTS = 1000;
const LOOPS = 3;
const LOOP_SECONDS = 20;
const SWIZZLES = 100;

describe('workers with identical election timeouts', () => {
  for (const workers of [2, 3, 4, 5]) {
    test(`P12 P36: ${workers} workers elect a leader within five timeouts in 99 % of the runs`, (context) => {
      const times = Array.from({ length: CONTESTS }, (_, run) =>
        contest(run + 1, workers, TIMEOUT_MILLIS, realCores),
      ).sort((left, right) => left - right);
      const median = quantile(times, 0.5);
      const percentile99 = quantile(times, 0.99);
      context.diagnostic(`median ${Math.round(median)} ms, 99 of 100 ${Math.round(percentile99)} ms`);
      assert.ok(percentile99 <= 5 * TIMEOUT_MILLIS, `${percentile99}`);
    });
  }
});

describe('a process that crashes 200 ms after each start', () => {
  for (const what of ['leader', 'scribe'] as const) {
    test(`P22: writes continue and terms rise slowly while a ${what} is in a crash loop`, () => {
      for (let seed = 1; seed <= LOOPS; seed++) {
        const { terms, writesBySecond } = restartLoop(seed, what, 200, LOOP_SECONDS, realCores);
        assert.ok(terms < LOOP_SECONDS, `seed ${seed}: ${terms} terms`);
        assert.ok(Math.min(...writesBySecond) > 0, `seed ${seed}: ${writesBySecond}`);
      }
    });
  }
});

test('P11: the cluster accepts writes after links were cut one by one and healed in another order', () => {
  for (let seed = 1; seed <= SWIZZLES; seed++) swizzle(seed, 4, realCores);
});
