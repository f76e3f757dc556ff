/**
 * Decides when to report a changed value to the operator, so that a flapping value does not flood the log output. A new
 * value is reported once it has stayed the same for a delay, which is one second at first. A report that comes within
 * ten minutes of the previous one doubles the delay, up to a minute. A report after a longer pause resets the delay.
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

  /** `reported` is the initial value, such as "no error". It counts as already reported. */
  constructor(reported: T) {
    this.#reported = reported;
    this.#seen = reported;
  }

  /** True if the current value has been reported, so that nothing is due until the value changes. */
  get isSettled(): boolean {
    return this.#seen === this.#reported;
  }

  /**
   * Records the current value, and returns true if the caller should report it now. `now` is in milliseconds. With
   * `isUrgent`, the delay is one second even if the value has been flapping.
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
