/**
 * Debouncing. Decides when to report a changed value to the operator: after the new value has lasted for a second. If the value
 * keeps changing, each message doubles this delay, up to a minute. Ten minutes without a message reset it.
 */
const MIN_MILLIS = 1000;
const MAX_MILLIS = 60_000;
const FORGET_MILLIS = 600_000;

export class Debounce<T> {
  #told: T;
  #seen: T;
  #since = 0;
  #toldAt = Number.NEGATIVE_INFINITY;
  #delayMillis = MIN_MILLIS;

  /** `told` is what operators expect at startup, such as "no error". Nothing is reported until the value differs. */
  constructor(told: T) {
    this.#told = told;
    this.#seen = told;
  }

  shouldReport(value: T, now: number, isUrgent = false): boolean {
    if (value !== this.#seen) this.#since = now;
    this.#seen = value;
    if (value === this.#told || now - this.#since < (isUrgent ? MIN_MILLIS : this.#delayMillis)) return false;
    const isFlapping = now - this.#toldAt < FORGET_MILLIS;
    this.#delayMillis = isFlapping ? Math.min(MAX_MILLIS, 2 * this.#delayMillis) : MIN_MILLIS;
    this.#toldAt = now;
    this.#told = value;
    return true;
  }
}
