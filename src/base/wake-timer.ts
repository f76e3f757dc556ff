/**
 * The timer that drives a server's Raft core. The core has no timers of its own: after each event, it says when it must
 * be called next. That time changes constantly, so the timer is not reset after every event. Waking the core too
 * early is harmless, because the core then asks for a new time. It only costs a wake-up of the thread.
 */
import type { Clock } from './clock.ts';

/** A timer that fires at least this late indicates that the process was stalled. */
const LATE_MILLIS = 20;
/** `moveTo` resets the timer once it would fire too early by this share of its wait. */
const EARLY_SHARE = 1 / 8;
/** Node.js rounds both the start and the length of a timer down to whole milliseconds, so it may fire this much early. */
const ROUNDING_MILLIS = 2;

export class WakeTimer {
  readonly #clock: Clock;
  readonly #wake: () => void;
  #armedFor = Number.POSITIVE_INFINITY;
  #waitMillis = 0;
  #isStopped = false;
  #cancel: () => void = () => {};

  constructor(clock: Clock, wake: () => void) {
    this.#clock = clock;
    this.#wake = wake;
  }

  /** Ensures that `wake` is called no later than `at`, which is a time as `Clock.now` returns it. */
  want(at: number): void {
    if (at < this.#armedFor) this.#arm(at, 0);
  }

  /**
   * Like `want`, but avoids waking too early: it withdraws all earlier times, and allows for the rounding of timers. A
   * follower's election is put off by each heartbeat, so its timer never fires while the leader lives.
   */
  moveTo(at: number): void {
    if (at < this.#armedFor || at > this.#armedFor + EARLY_SHARE * this.#waitMillis) this.#arm(at, ROUNDING_MILLIS);
  }

  #arm(at: number, addedMillis: number): void {
    if (this.#isStopped) return;
    this.#cancel();
    this.#armedFor = at;
    if (at === Number.POSITIVE_INFINITY) return;
    const leftMillis = at - this.#clock.now();
    this.#waitMillis = leftMillis > 0 ? leftMillis + addedMillis : 0;
    this.#cancel = this.#clock.setTimer(this.#waitMillis, () => {
      // If the timer fires late, this process was stalled, and messages may be waiting in its sockets. Let the event
      // loop read them before waking the core. Otherwise the core would conclude that its peers have fallen silent.
      if (this.#clock.now() - at >= LATE_MILLIS) this.#cancel = this.#clock.soon(() => this.#fire());
      else this.#fire();
    });
  }

  #fire(): void {
    this.#armedFor = Number.POSITIVE_INFINITY;
    this.#wake();
  }

  /** Cancels the timer permanently. Later calls of `want` and `moveTo` do nothing. */
  stop(): void {
    this.#cancel();
    this.#isStopped = true;
  }
}
