/**
 * Detects a state machine that is stuck, for example in an endless loop (M03). The watchdog checks for progress twice
 * per deadline, and fires after two consecutive checks without progress. One check would not be enough, because the
 * first check after a pause of the whole process (P18) may find no progress in a healthy state machine.
 */
export class Watchdog {
  readonly #timer: NodeJS.Timeout;
  /** The number of consecutive checks that have found no progress. */
  #quietHalves = 0;
  #busy = false;
  #isSet = true;
  #hasProgressed = false;

  /**
   * @param deadlineMillis How long the state machine may go without progress.
   * @param place Returns a text that identifies the running command. A change of that text counts as progress.
   * @param expired Called when the deadline has passed without progress.
   * @param timeLimits Returns how many times `deadlineMillis` the work at the present place may take.
   */
  constructor(deadlineMillis: number, place: () => string, expired: () => void, timeLimits = () => 1) {
    let before = '';
    this.#timer = setTimeout(() => {
      this.#isSet = this.#busy;
      if (!this.#busy) return;
      const allowedHalves = 2 * timeLimits(); // read first, so that it is never that of a later place
      const now = place();
      this.#quietHalves = now === before && !this.#hasProgressed ? this.#quietHalves + 1 : 0;
      this.#hasProgressed = false;
      before = now;
      this.#timer.refresh();
      if (this.#quietHalves === allowedHalves) expired();
    }, deadlineMillis / 2);
    this.#timer.unref();
  }

  /** Restarts the deadline. Call it when the state machine gets or finishes a task. `busy` is true if tasks remain. */
  progress(busy: boolean): void {
    this.#busy = busy;
    this.#hasProgressed = true;
    if (!busy || this.#isSet) return; // a running timer is left alone, because resetting it for each task is costly
    this.#isSet = true;
    this.#timer.refresh();
  }

  stop(): void {
    this.#busy = false;
    clearTimeout(this.#timer);
  }
}
