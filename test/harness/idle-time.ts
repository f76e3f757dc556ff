/** Lets a test decide when the timers of `idleClock` fire. */
import type { TestContext } from 'node:test';
import { idleClock } from '../../src/base/clock.ts';

/** Returns a function that lets `millis` pass, and runs the timers that become due. */
export function idleTime(context: TestContext): (millis: number) => void {
  const timers = new Set<{ readonly at: number; callback(): void }>();
  let now = 0;
  context.mock.method(idleClock, 'setTimer', (millis: number, callback: () => void) => {
    const timer = { at: now + millis, callback };
    timers.add(timer);
    return () => timers.delete(timer);
  });
  return (millis) => {
    now += millis;
    for (const timer of timers) if (timer.at <= now && timers.delete(timer)) timer.callback();
  };
}
