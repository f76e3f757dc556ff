/** Logs each fault of a peer at most once a minute, because a refused peer may retry every second for days. */
import type { Clock } from '../../base/clock.ts';

const FORGET_MILLIS = 60_000;
const MAX_TOLD = 64;

export class RateLimitedLog {
  readonly #clock: Clock;
  readonly #told = new Set<string>();
  #since: number;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#since = clock.now();
  }

  shouldReport(what: string): boolean {
    const now = this.#clock.now();
    if (now - this.#since >= FORGET_MILLIS) {
      this.#told.clear();
      this.#since = now;
    }
    if (this.#told.has(what) || this.#told.size >= MAX_TOLD) return false;
    this.#told.add(what);
    return true;
  }
}
