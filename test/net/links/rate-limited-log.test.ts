/** A log that others could fill. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RateLimitedLog } from '../../../src/net/links/rate-limited-log.ts';
import { ManualClock } from '../../harness/manual-clock.ts';

test('the same is news once a minute, and no more than a page of different things is', () => {
  const clock = new ManualClock();
  const rateLimitedLog = new RateLimitedLog(clock);
  assert.deepEqual(
    [rateLimitedLog.shouldReport('a'), rateLimitedLog.shouldReport('a'), rateLimitedLog.shouldReport('b')],
    [true, false, true],
  );
  const more = Array.from({ length: 100 }, (_, number) => rateLimitedLog.shouldReport(`${number}`));
  assert.equal(more.filter((shouldReport) => shouldReport).length, 62);
  clock.advance(59_999);
  assert.equal(rateLimitedLog.shouldReport('a'), false);
  clock.advance(1);
  assert.deepEqual(
    [rateLimitedLog.shouldReport('a'), rateLimitedLog.shouldReport('a'), rateLimitedLog.shouldReport('99')],
    [true, false, true],
  );
});
