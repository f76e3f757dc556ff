/**
 * The timer that drives a server's Raft core. The core has no timers of its own: after each event, it says when it must
 * be called next. That time changes constantly, so to avoid resetting the timer after every event, the timer is only
 * ever moved earlier. Waking the core too early is harmless, because the core then asks for a new time.
 */
import type { Clock } from './clock.ts';

/** A timer that fires at least this late indicates that the process was stalled. */
const LATE_MILLIS = 20;

export class WakeTimer {
  readonly #clock: Clock;
  readonly #wake: () => void;
  #armedFor = Number.POSITIVE_INFINITY;
  #cancel: () => void = () => {};

  constructor(clock: Clock, wake: () => void) {
    this.#clock = clock;
    this.#wake = wake;
  }

  /** Ensures that `wake` is called no later than `at`, which is a time as `Clock.now` returns it. */
  want(at: number): void {
    if (at >= this.#armedFor) return;
    this.#cancel();
    this.#armedFor = at;
    this.#cancel = this.#clock.setTimer(Math.max(0, at - this.#clock.now()), () => {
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

  /** Cancels the timer permanently. Later calls of `want` do nothing. */
  stop(): void {
    this.#cancel();
    this.#armedFor = Number.NEGATIVE_INFINITY;
  }
}
