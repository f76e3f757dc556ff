/** Tests, on fake clocks, how a leader slows writes down when its snapshots do not keep up with the log. */
import assert from 'node:assert/strict';
import { describe, type TestContext, test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { Alarms } from '../../../src/base/alarms/alarms.ts';
import { systemClock } from '../../../src/base/clock.ts';
import { silentLogger } from '../../../src/base/log.ts';
import { Wakeups } from '../../../src/base/periodic-task.ts';
import { WriteThrottle } from '../../../src/node/worker/proposals/write-throttle.ts';
import { SnapshotScheduler } from '../../../src/node/worker/snapshots/scheduler.ts';
import { ManualClock } from '../../harness/manual-clock.ts';

const BATCH_BYTES = 1000;

/** Appends as fast as the throttle allows, but at most 100 batches a millisecond. Returns the number of batches. */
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

test('a throttled leader appends no faster than its limit, and resumes at once when the limit ends', () => {
  const clock = new ManualClock();
  clock.advance(10_000);
  let resumed = 0;
  const throttle = new WriteThrottle(clock, () => (resumed += 1));
  assert.equal(appendFor(clock, throttle, 10), 1000, 'no limit at first');

  throttle.limit(100 * BATCH_BYTES, 'snapshot');
  const appended = appendFor(clock, throttle, 1000);
  assert.ok(appended >= 100 && appended <= 106, `${appended} batches in a second, 100 are allowed`);

  throttle.limit(0.1 * BATCH_BYTES, 'snapshot');
  while (throttle.mayAppend) throttle.appended(BATCH_BYTES);
  resumed = 0;
  clock.advance(100);
  assert.equal(resumed, 0, 'the next batch has to wait for seconds');
  throttle.limit(Number.POSITIVE_INFINITY, 'snapshot');
  assert.equal(resumed, 1);
  assert.equal(throttle.mayAppend, true);
});

test('the lower of two limits applies, and the end of one limit leaves the other in force', () => {
  const clock = new ManualClock();
  clock.advance(10_000);
  const throttle = new WriteThrottle(clock, () => {});
  throttle.limit(100 * BATCH_BYTES, 'snapshot');
  throttle.limit(1000 * BATCH_BYTES, 'catchUp');
  assert.equal(Math.round(appendFor(clock, throttle, 1000) / 100), 1);
  throttle.limit(Number.POSITIVE_INFINITY, 'snapshot');
  assert.equal(Math.round(appendFor(clock, throttle, 1000) / 100), 10);
});

describe('the snapshot scheduler', () => {
  const BOUND = 64 * 2 ** 20;
  const clock = new ManualClock();

  /** Fakes a leader that has no snapshot. A snapshot that the scheduler orders never finishes. */
  function lead(context: TestContext) {
    context.mock.method(systemClock, 'now', () => clock.now());
    context.mock.method(systemClock, 'setTimer', (millis: number, run: () => void) => clock.setTimer(millis, run));
    const limit = context.mock.fn();
    const order = context.mock.fn(() => new Promise(() => {}));
    const core = { role: 'leader', missingEntry: null, commit: 0, tail: { index: 0 } };
    const driver = { core, committedBytes: 0, tally: { replayBytes: 0 }, throttle: { limit } };
    const around = { peers: { scribes: async () => [] }, members: {}, alarms: new Alarms(silentLogger) };
    const options = { poison: { skippedIn: () => undefined }, wakeups: new Wakeups() };
    const snapshots = { status: { failures: 0, logBytes: BOUND }, takeSmall: async () => null, order };
    const scheduler = new SnapshotScheduler(
      { driver, host: { copy: null, applyMillis: 0 }, options, ...around } as never,
      snapshots as never,
    );
    context.after(() => scheduler.stop());
    const commit = async (kind: 'outOfLineValues' | 'commands', bytes: number): Promise<void> => {
      driver.committedBytes += bytes;
      if (kind === 'commands') driver.tally.replayBytes += bytes;
      options.wakeups.wake();
      clock.advance(1000);
      await setImmediate();
    };
    return { commit, limit: limit.mock, order: order.mock, alarms: around.alarms };
  }

  test('orders the first snapshot early for commands, but not for out-of-line values', async (context) => {
    const { commit, order } = lead(context);
    await commit('outOfLineValues', BOUND / 2);
    assert.equal(order.callCount(), 0);
    await commit('commands', BOUND / 4);
    assert.equal(order.callCount(), 1);
  });

  for (const [kind, freeBounds] of [
    ['commands', 2],
    ['outOfLineValues', 32],
  ] as const)
    test(`slows down ${kind} beyond ${freeBounds} times the bound of the log`, async (context) => {
      const { commit, limit, alarms } = lead(context);
      await commit('commands', BOUND / 4);
      await commit(kind, freeBounds * BOUND);
      assert.equal(limit.callCount(), 0);
      await commit(kind, BOUND);
      assert.notEqual(limit.callCount(), 0);
      assert.equal(alarms.list()[0]?.code, 'slowed-writes');
    });
});
