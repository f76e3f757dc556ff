/** Makes calls due at even intervals, however long the answers take. A load with a schedule is an open loop. */

const TICK_MILLIS = 1;
/** A timer may fire this late on an idle machine. A call that it delays by less counts as made in time. */
const TIMER_SLACK_MILLIS = 2;

export class Schedule {
  readonly #intervalMillis: number;
  #dueMillis = performance.now();
  /** Callers that have nothing to do. */
  readonly #idle: ((dueMillis: number) => void)[] = [];
  readonly #timer: NodeJS.Timeout;

  constructor(callsPerSecond: number) {
    this.#intervalMillis = 1000 / callsPerSecond;
    this.#timer = setInterval(() => this.#wake(), TICK_MILLIS);
  }

  /** Returns when a call was due that should be made now, in milliseconds of `performance.now()`; null if none is due. */
  take(): number | null {
    const now = performance.now();
    const due = this.#dueMillis;
    if (due > now) return null;
    this.#dueMillis += this.#intervalMillis;
    return now - due < TIMER_SLACK_MILLIS ? now : due;
  }

  /** Resolves like `take` when the next call is due that no other caller makes; with Infinity when the load ends. */
  next(): Promise<number> {
    return new Promise((resolve) => this.#idle.push(resolve));
  }

  /** Yields when those calls were due that nobody made until `endMillis`. */
  *missed(endMillis: number): Generator<number, void> {
    for (; this.#dueMillis < endMillis; this.#dueMillis += this.#intervalMillis) yield this.#dueMillis;
  }

  stop(): void {
    clearInterval(this.#timer);
    for (const resolve of this.#idle.splice(0)) resolve(Number.POSITIVE_INFINITY);
  }

  #wake(): void {
    while (this.#idle.length > 0) {
      const due = this.take();
      if (due === null) return;
      this.#idle.pop()!(due);
    }
  }
}
