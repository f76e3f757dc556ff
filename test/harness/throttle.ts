/** Keeps a background load from taking the processors that a test of real processes needs. */
import { setTimeout as pause } from 'node:timers/promises';
import { Random } from '../../src/tools/stress/random.ts';

const FULL_SPEED_MILLIS = 200;
const SLOW_PAUSE_MILLIS = 200;

/**
 * Paces a background load. The load runs at full speed during `fullDuring` and a moment longer, so that the next fault
 * hits many calls. It then slows down, because it would take the processors from the programs that the test starts.
 */
export class Throttle {
  readonly #random = new Random(1);
  #fullUntil = 0;

  async fullDuring<T>(awaited: Promise<T>): Promise<T> {
    this.#fullUntil = Number.POSITIVE_INFINITY;
    const result = await awaited;
    this.#fullUntil = performance.now() + FULL_SPEED_MILLIS;
    return result;
  }

  /** Each caller awaits this between two calls. */
  async next(): Promise<void> {
    if (performance.now() > this.#fullUntil) await pause(SLOW_PAUSE_MILLIS * (0.5 + this.#random.next()));
  }
}
