/** Measures in virtual time how soon a lost leader is replaced. docs/internals/protocol.md shows the results. */

import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { realCores } from './cores.ts';
import { MANNERS, measure, quantile } from './election-times.ts';

const RUNS = 1000;
/** The time for a request to all scribes and for their answers. */
const BROADCAST_MILLIS = 15;

describe('election times', () => {
  const medians = MANNERS.map((manner) => {
    const times = measure(manner, RUNS, realCores);
    console.log(manner.name, ...[0, 0.5, 0.9, 0.99, 1].map((share) => quantile(times, share).toFixed(0)));
    return quantile(times, 0.5);
  });

  const [narrow, wider, widest] = medians as [number, number, number];

  test('P12 P36: a wider range of election timeouts replaces a silent leader later', () => {
    assert.ok(narrow < wider && wider < widest, `${medians}`);
  });

  test('P12 P36: a silent leader is replaced within the election timeout and two broadcasts', () => {
    for (const [at, median] of [narrow, wider, widest].entries())
      assert.ok(median < (MANNERS[at]?.maxMillis ?? 0) + 2 * BROADCAST_MILLIS, `${medians}`);
  });

  test('R9: a leader whose links close is replaced in two broadcasts and a few milliseconds', () => {
    assert.ok((medians[3] as number) < 2 * BROADCAST_MILLIS + 5, `${medians}`);
  });
});
