/** Runs long work that is written as a generator, which yields wherever the work may pause. */
import { nextTurn, systemClock } from './clock.ts';

/** How long sliced work keeps the event loop at a time. */
export const SLICE_MILLIS = 2;
/** Reading the clock costs more than a small step. */
const STEPS_PER_READING = 16;

/** Runs all steps without a pause, and returns their result. */
export function runAll<Result>(steps: Iterator<void, Result>): Result {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}

/**
 * Runs the steps in slices, between which the event loop does its other work.
 * @param paused - Called before each pause. It may throw to end the work.
 */
export async function runSliced<Result>(steps: Iterator<void, Result>, paused?: () => void): Promise<Result> {
  for (let count = 1, since = systemClock.now(); ; count++) {
    const step = steps.next();
    if (step.done === true) return step.value;
    if (count % STEPS_PER_READING !== 0 || systemClock.now() - since < SLICE_MILLIS) continue;
    paused?.();
    await nextTurn();
    since = systemClock.now();
  }
}
