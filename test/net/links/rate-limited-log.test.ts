/** Tests the rate limit on log lines that remote callers can cause, on a manual clock. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RateLimitedLog } from '../../../src/net/links/rate-limited-log.ts';
import { ManualClock } from '../../harness/manual-clock.ts';

test('the log reports each message once a minute, and at most 64 different messages a minute', () => {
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
