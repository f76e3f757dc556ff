/** Scales the work of a test. A soak runs the same tests as `.ci/run`, but with larger budgets. */
import { setTimeout as pause } from 'node:timers/promises';

/** How long a soak lasts; 0 outside of one. */
export const SOAK_MINUTES = Number(process.env.SCRIPTORIUM_SOAK_MINUTES ?? 0);

/** Chooses a number of rounds, seeds or bytes: a small one for every run, a large one for `npm run soak`. */
export const budget = <T>(small: T, inSoak: T): T => (SOAK_MINUTES > 0 ? inSoak : small);

const FULL_SPEED_MILLIS = budget(200, Number.POSITIVE_INFINITY);
const SLOW_PAUSE_MILLIS = 200;

/**
 * Paces a background load. The load runs at full speed during `fullDuring` and a moment longer, so that the next fault
 * hits many calls. It then slows down, because it would take the processors from the programs that the test starts.
 * In a soak, the load stays at full speed.
 */
export class Throttle {
  #fullUntil = 0;

  async fullDuring<T>(awaited: Promise<T>): Promise<T> {
    this.#fullUntil = Number.POSITIVE_INFINITY;
    const result = await awaited;
    this.#fullUntil = performance.now() + FULL_SPEED_MILLIS;
    return result;
  }

  /** Each caller awaits this between two calls. */
  async next(): Promise<void> {
    if (performance.now() > this.#fullUntil) await pause(SLOW_PAUSE_MILLIS * (0.5 + Math.random()));
  }
}
