/** Logs each fault of a peer at most once a minute, because a refused peer may retry every second for days. */
import type { Clock } from '../../base/clock.ts';

const FORGET_MILLIS = 60_000;
/** The most distinct faults that are logged in one minute. */
const MAX_REPORTED = 64;

export class RateLimitedLog {
  readonly #clock: Clock;
  readonly #reported = new Set<string>();
  #since: number;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#since = clock.now();
  }

  /** Returns true if the fault described by `what` should be logged now. */
  shouldReport(what: string): boolean {
    const now = this.#clock.now();
    if (now - this.#since >= FORGET_MILLIS) {
      this.#reported.clear();
      this.#since = now;
    }
    if (this.#reported.has(what) || this.#reported.size >= MAX_REPORTED) return false;
    this.#reported.add(what);
    return true;
  }
}
