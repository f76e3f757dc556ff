import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Pace } from '../../src/worker/proposals/write-throttle.ts';
import { ManualClock } from '../manual-clock.ts';

const BATCH_BYTES = 1000;

/** Appends as fast as the pace allows, but at most 100 batches a millisecond. Returns the number of batches. */
function appendFor(clock: ManualClock, pace: Pace, millis: number): number {
  let count = 0;
  for (const end = clock.now() + millis; clock.now() < end; clock.advance(1)) {
    for (let turn = 0; turn < 100 && pace.mayAppend; turn += 1) {
      pace.appended(BATCH_BYTES);
      count += 1;
    }
  }
  return count;
}

test('a limited leader appends no more than its rate, and goes on at once when the limit ends', () => {
  const clock = new ManualClock();
  clock.advance(10_000);
  let resumed = 0;
  const pace = new Pace(clock, () => (resumed += 1));
  assert.equal(appendFor(clock, pace, 10), 1000, 'no limit at first');

  pace.limit(100 * BATCH_BYTES);
  const appended = appendFor(clock, pace, 1000);
  assert.ok(appended >= 100 && appended <= 106, `${appended} batches in a second, 100 are allowed`);

  pace.limit(0.1 * BATCH_BYTES);
  while (pace.mayAppend) pace.appended(BATCH_BYTES);
  resumed = 0;
  clock.advance(100);
  assert.equal(resumed, 0, 'the next batch has to wait for seconds');
  pace.limit(Number.POSITIVE_INFINITY);
  assert.equal(resumed, 1);
  assert.equal(pace.mayAppend, true);
});
