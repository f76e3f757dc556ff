/**
 * P34: Tests edge cases of the clock that stamps log entries, with a manual clock. The whole-system simulation covers
 * clusters with wrong clocks.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LoggedClock } from '../../src/base/logged-clock.ts';
import { ManualClock } from '../harness/manual-clock.ts';

const DAY = 86_400_000;

/** Simulates a worker whose own clock is right. `tell` makes the scribes report a time that is off by `error` ms. */
function start() {
  const clock = new ManualClock();
  const logged = new LoggedClock(clock);
  const tell = (error: number) =>
    logged.bound({ earliest: clock.wallMillis() + error, latest: clock.wallMillis() + error });
  return { clock, logged, tell };
}

test('P34 delayed time reports from scribes do not make a timestamp early', () => {
  const { clock, logged, tell } = start();
  tell(-30);
  clock.advance(6000);
  for (const delay of [6000, 4000, 2000]) tell(-delay);
  assert.equal(logged.stamp(0), clock.wallMillis());
});

test("P34 a jump of all scribes' clocks has no effect if it is corrected before an entry is stamped", () => {
  const { clock, logged, tell } = start();
  tell(DAY);
  assert.equal(logged.now(), clock.wallMillis() + DAY);
  tell(0);
  assert.equal(logged.stamp(0), clock.wallMillis());
});

test('P34 timestamps that are ahead of all clocks advance more slowly until the clocks catch up', () => {
  const { clock, logged, tell } = start();
  tell(0);
  const ahead = clock.wallMillis() + DAY;
  assert.equal(logged.stamp(ahead), ahead);
  clock.advance(10_000);
  assert.equal(logged.stamp(ahead), ahead + 9000);
  clock.advance(10 * DAY);
  assert.equal(logged.stamp(ahead), clock.wallMillis());
});

test("P34 a leader continues from the last entry's timestamp when the scribes report no time", () => {
  const { clock, logged } = start();
  logged.bound({ earliest: Number.NEGATIVE_INFINITY, latest: Number.POSITIVE_INFINITY });
  const last = clock.wallMillis() - DAY;
  assert.equal(logged.stamp(last), last);
  clock.advance(5000);
  assert.equal(logged.stamp(last), last + 5000);
});

test("P34 a new log starts at the leader's own time when the scribes report no time", () => {
  const { clock, logged } = start();
  clock.advance(DAY);
  assert.equal(logged.stamp(0), clock.wallMillis());
});
