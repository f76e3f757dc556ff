/** Runs named logs in simulated time: whenever the event loop is idle, the clock jumps to the next timer. */
import assert from 'node:assert/strict';
import { setImmediate as turn } from 'node:timers/promises';
import { systemClock } from '../../../src/base/clock.ts';
import { LocalLogs } from './local-logs.ts';

/** A run that has not ended after this much simulated time is stuck. */
const LONGEST_RUN_MILLIS = 30_000_000;

/** Calls `run`. Until it has ended, `systemClock` and the time of the log are simulated. */
export async function simulate(run: (local: LocalLogs) => Promise<void>): Promise<void> {
  const real = { ...systemClock };
  const timers = new Set<{ at: number; callback: () => void }>();
  let now = 1000;
  let hasEnded = false;
  systemClock.now = () => now;
  systemClock.setTimer = (millis, callback) => {
    const timer = { at: now + Math.ceil(millis), callback };
    timers.add(timer);
    return () => timers.delete(timer);
  };
  try {
    const local = new LocalLogs();
    const ended = run(local).finally(() => {
      hasEnded = true;
    });
    ended.catch(() => {});
    for (await turn(); !hasEnded; await turn()) {
      let next: { at: number; callback: () => void } | undefined;
      for (const timer of timers) if (next === undefined || timer.at < next.at) next = timer;
      assert.ok(next !== undefined && now < LONGEST_RUN_MILLIS, 'the group is stuck');
      timers.delete(next);
      now = next.at;
      local.now = next.at;
      next.callback();
    }
    await ended;
  } finally {
    Object.assign(systemClock, real);
  }
}
