/** A clock whose time passes only when a test calls `advance`. */
import type { Clock } from '../../src/base/clock.ts';

export class ManualClock implements Clock {
  #now = 0;
  readonly #timers = new Set<{ readonly at: number; readonly callback: () => void }>();

  now(): number {
    return this.#now;
  }

  wallMillis(): number {
    return 1_700_000_000_000 + Math.floor(this.#now);
  }

  setTimer(millis: number, callback: () => void): () => void {
    const timer = { at: this.#now + millis, callback };
    this.#timers.add(timer);
    return () => this.#timers.delete(timer);
  }

  afterThis(callback: () => void): void {
    process.nextTick(callback);
  }

  soon(callback: () => void): () => void {
    return this.setTimer(0, callback);
  }

  /** Milliseconds until each timer that is set, soonest first. */
  get pending(): number[] {
    return [...this.#timers].map(({ at }) => at - this.#now).sort((left, right) => left - right);
  }

  /** Lets `millis` pass and runs the timers that fall due, including timers that their callbacks set. */
  advance(millis: number): void {
    const until = this.#now + millis;
    for (;;) {
      const [next] = [...this.#timers].filter(({ at }) => at <= until).sort((left, right) => left.at - right.at);
      if (next === undefined) break;
      this.#timers.delete(next);
      this.#now = Math.max(this.#now, next.at);
      next.callback();
    }
    this.#now = until;
  }
}
