/** Detects a stuck state machine (M03) in two checks: one may fail after a mere pause of the whole process (P18). */
export class Watchdog {
  readonly #timer: NodeJS.Timeout;
  #quietHalves = 0;
  #busy = false;
  #isSet = true;
  #hasProgressed = false;

  /** The watchdog calls `expired` if the state machine stays at the same command (`place`) for `deadlineMillis`. */
  constructor(deadlineMillis: number, place: () => string, expired: () => void) {
    let before = '';
    this.#timer = setTimeout(() => {
      this.#isSet = this.#busy;
      if (!this.#busy) return;
      const now = place();
      this.#quietHalves = now === before && !this.#hasProgressed ? this.#quietHalves + 1 : 0;
      this.#hasProgressed = false;
      before = now;
      this.#timer.refresh();
      if (this.#quietHalves === 2) expired();
    }, deadlineMillis / 2);
    this.#timer.unref();
  }

  /** Restarts the deadline when the state machine gets or finishes a task. `busy`: some tasks are still unfinished. */
  progress(busy: boolean): void {
    this.#busy = busy;
    this.#hasProgressed = true;
    if (!busy || this.#isSet) return; // setting the timer for each task would cost more than a look now and then
    this.#isSet = true;
    this.#timer.refresh();
  }

  stop(): void {
    this.#busy = false;
    clearTimeout(this.#timer);
  }
}
