import assert from 'node:assert/strict';
import { test } from 'node:test';
import { WriteThrottle } from '../../../src/node/worker/proposals/write-throttle.ts';
import { ManualClock } from '../../harness/manual-clock.ts';

const BATCH_BYTES = 1000;

/** Appends as fast as the pace allows, but at most 100 batches a millisecond. Returns the number of batches. */
function appendFor(clock: ManualClock, throttle: WriteThrottle, millis: number): number {
  let count = 0;
  for (const end = clock.now() + millis; clock.now() < end; clock.advance(1)) {
    for (let turn = 0; turn < 100 && throttle.mayAppend; turn += 1) {
      throttle.appended(BATCH_BYTES);
      count += 1;
    }
  }
  return count;
}

test('a limited leader appends no more than its rate, and goes on at once when the limit ends', () => {
  const clock = new ManualClock();
  clock.advance(10_000);
  let resumed = 0;
  const throttle = new WriteThrottle(clock, () => (resumed += 1));
  assert.equal(appendFor(clock, throttle, 10), 1000, 'no limit at first');

  throttle.limit(100 * BATCH_BYTES);
  const appended = appendFor(clock, throttle, 1000);
  assert.ok(appended >= 100 && appended <= 106, `${appended} batches in a second, 100 are allowed`);

  throttle.limit(0.1 * BATCH_BYTES);
  while (throttle.mayAppend) throttle.appended(BATCH_BYTES);
  resumed = 0;
  clock.advance(100);
  assert.equal(resumed, 0, 'the next batch has to wait for seconds');
  throttle.limit(Number.POSITIVE_INFINITY);
  assert.equal(resumed, 1);
  assert.equal(throttle.mayAppend, true);
});
