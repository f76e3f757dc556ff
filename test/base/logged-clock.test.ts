/** P34: the finer points of the log's clock. The whole-system simulation has the wrong clocks of whole clusters. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LoggedClock } from '../../src/base/logged-clock.ts';
import { ManualClock } from '../harness/manual-clock.ts';

const DAY = 86_400_000;

/** A worker whose own clock is right. `tell` has the scribes agree on a time that is off by `error`. */
function start() {
  const clock = new ManualClock();
  const logged = new LoggedClock(clock);
  const tell = (error: number) =>
    logged.bound({ earliest: clock.wallMillis() + error, latest: clock.wallMillis() + error });
  return { clock, logged, tell };
}

test('P34 signals that were long on their way make no timestamp early', () => {
  const { clock, logged, tell } = start();
  tell(-30);
  clock.advance(6000);
  for (const delay of [6000, 4000, 2000]) tell(-delay);
  assert.equal(logged.stamp(0), clock.wallMillis());
});

test('P34 a jump of all scribes is forgotten if they are set right before anything is logged', () => {
  const { clock, logged, tell } = start();
  tell(DAY);
  assert.equal(logged.now(), clock.wallMillis() + DAY);
  tell(0);
  assert.equal(logged.stamp(0), clock.wallMillis());
});

test('P34 a log that is ahead of all clocks goes on slower, until they have caught up', () => {
  const { clock, logged, tell } = start();
  tell(0);
  const ahead = clock.wallMillis() + DAY;
  assert.equal(logged.stamp(ahead), ahead);
  clock.advance(10_000);
  assert.equal(logged.stamp(ahead), ahead + 9000);
  clock.advance(10 * DAY);
  assert.equal(logged.stamp(ahead), clock.wallMillis());
});

test('P34 among scribes that tell no time, a leader goes on from the last entry', () => {
  const { clock, logged } = start();
  logged.bound({ earliest: Number.NEGATIVE_INFINITY, latest: Number.POSITIVE_INFINITY });
  const last = clock.wallMillis() - DAY;
  assert.equal(logged.stamp(last), last);
  clock.advance(5000);
  assert.equal(logged.stamp(last), last + 5000);
});

test('P34 among scribes that tell no time, a new log begins with the clock of its leader', () => {
  const { clock, logged } = start();
  clock.advance(DAY);
  assert.equal(logged.stamp(0), clock.wallMillis());
});
