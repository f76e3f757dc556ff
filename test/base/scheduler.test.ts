/** Tests the timers of background work: the shared timer, the tasks that rest, and the timer of the core. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { nextTurn } from '../../src/base/clock.ts';
import { PeriodicTask, REST_MILLIS, Wakeups } from '../../src/base/periodic-task.ts';
import { schedule } from '../../src/base/scheduler.ts';
import { WakeTimer } from '../../src/base/wake-timer.ts';
import { ManualClock } from '../harness/manual-clock.ts';

test('jobs that begin at different times share one timer, and none runs later than it has asked for', () => {
  const clock = new ManualClock();
  const times: number[] = [];
  for (let job = 0; job < 5; job++) {
    schedule(clock, 1000, () => times.push(clock.now()));
    clock.advance(170);
  }
  assert.equal(clock.pending.length, 1);
  clock.advance(1000);
  assert.deepEqual(times, [1000, 1000, 1000, 1500, 1500]);
  assert.deepEqual(clock.pending, []);
});

test('a job keeps its interval although each timer fires a little early', () => {
  const manual = new ManualClock();
  const clock = {
    now: () => manual.now(),
    setTimer: (millis: number, run: () => void) => manual.setTimer(millis - 1, run),
  };
  const times: number[] = [];
  const again = (): void => void (times.push(clock.now()) < 5 && schedule(clock, 500, again));
  again();
  manual.advance(1500);
  assert.deepEqual(times, [0, 499, 999, 1499]);
});

test('an interval between two points of the coarse grid keeps its length', () => {
  const clock = new ManualClock();
  const times: number[] = [];
  const again = (): void => void (times.push(clock.now()) < 4 && schedule(clock, 900, again));
  again();
  clock.advance(3000);
  assert.deepEqual(times, [0, 900, 1800, 2700]);
});

test('a timer that fires far too early does not delay later jobs', () => {
  const manual = new ManualClock();
  const clock = { now: () => 0, setTimer: (millis: number, run: () => void) => manual.setTimer(millis, run) };
  schedule(clock, 10_000, () => schedule(clock, 500, () => {}));
  manual.advance(10_000);
  assert.deepEqual(manual.pending, [500]);
});

test('a cancelled job does not run, even if it is due with the job that cancels it, and leaves no timer', () => {
  const clock = new ManualClock();
  schedule(clock, 500, () => cancelSecond());
  const cancelSecond = schedule(clock, 500, assert.fail);
  const cancelThird = schedule(clock, 2000, assert.fail);
  clock.advance(500);
  assert.deepEqual(clock.pending, [1500]);
  cancelThird();
  assert.deepEqual(clock.pending, []);
});

test('a job that throws does not keep the other jobs from running', () => {
  const clock = new ManualClock();
  let runs = 0;
  schedule(clock, 500, () => assert.fail('broken'));
  schedule(clock, 500, () => runs++);
  assert.throws(() => clock.advance(500), /broken/);
  clock.advance(0);
  assert.equal(runs, 1);
});

/** Starts a task that runs once a second unless it rests. */
function restingTask(work: () => Promise<void> | void = () => {}, isAllowed = (): boolean => true) {
  const clock = new ManualClock();
  const wakeups = new Wakeups();
  const times: number[] = [];
  const run = (): Promise<void> | void => {
    times.push(clock.now());
    return work();
  };
  const task = new PeriodicTask(1000, run, () => {}, { clock, rest: { wakeups, isAllowed } });
  return { clock, wakeups, times, task };
}

test('a task rests once it has nothing left to do, and then runs seldom', () => {
  const { clock, times } = restingTask(undefined, (): boolean => times.length >= 2);
  clock.advance(2000 + 2 * REST_MILLIS);
  assert.deepEqual(times, [1000, 2000, 2000 + REST_MILLIS, 2000 + 2 * REST_MILLIS]);
});

test('a stream of events brings a resting task back to its interval, and to no more than that', () => {
  const { clock, wakeups, times } = restingTask();
  clock.advance(5000);
  for (let event = 0; event < 300; event++) {
    wakeups.wake();
    clock.advance(10);
  }
  assert.deepEqual(times, [1000, 6000, 7000, 8000]);
});

test('an event during a run is followed by another run', async () => {
  const { clock, wakeups } = restingTask(async () => {});
  clock.advance(1000);
  wakeups.wake();
  await nextTurn();
  assert.deepEqual(clock.pending, [1000]);
});

test('a task whose run has failed does not rest', async () => {
  const { clock } = restingTask(() => Promise.reject(new Error('broken')));
  clock.advance(1000);
  await nextTurn();
  assert.deepEqual(clock.pending, [1000]);
});

test('a task that throws at once runs again', () => {
  const { clock, times } = restingTask(() => assert.fail('broken'));
  clock.advance(2000);
  assert.deepEqual(times, [1000, 2000]);
});

test('no event wakes a stopped task', () => {
  const { clock, wakeups, task } = restingTask();
  clock.advance(1000);
  task.stop();
  wakeups.wake();
  assert.deepEqual(clock.pending, []);
});

test('the timer of a core does not fire while heartbeats put it off, and fires once when they end', () => {
  const clock = new ManualClock();
  let wakes = 0;
  const timer = new WakeTimer(clock, () => wakes++);
  for (let heartbeat = 0; heartbeat < 20; heartbeat++) {
    timer.moveTo(clock.now() + 720);
    clock.advance(480);
  }
  assert.equal(wakes, 0);
  clock.advance(250);
  assert.equal(wakes, 1);
});
