/**
 * Decides when to report a changed value to the operator, so that a flapping value does not flood the log. A new value
 * is reported once it has lasted for a second. If the value keeps changing, each report doubles this delay, up to a
 * minute. Ten minutes without a report reset the delay.
 */
const MIN_MILLIS = 1000;
const MAX_MILLIS = 60_000;
const FORGET_MILLIS = 600_000;

export class Debounce<T> {
  #reported: T;
  #seen: T;
  #since = 0;
  #reportedAt = Number.NEGATIVE_INFINITY;
  #delayMillis = MIN_MILLIS;

  /** `reported` is the value that needs no report at startup, such as "no error". */
  constructor(reported: T) {
    this.#reported = reported;
    this.#seen = reported;
  }

  /**
   * Records the current value, and returns true if the caller should report it now. `now` is in milliseconds. An urgent
   * value has to last only the minimum delay.
   */
  shouldReport(value: T, now: number, isUrgent = false): boolean {
    if (value !== this.#seen) this.#since = now;
    this.#seen = value;
    if (value === this.#reported || now - this.#since < (isUrgent ? MIN_MILLIS : this.#delayMillis)) return false;
    const isFlapping = now - this.#reportedAt < FORGET_MILLIS;
    this.#delayMillis = isFlapping ? Math.min(MAX_MILLIS, 2 * this.#delayMillis) : MIN_MILLIS;
    this.#reportedAt = now;
    this.#reported = value;
    return true;
  }
}
