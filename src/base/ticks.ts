/**
 * Tells whether two calls were made in the same tick, which means before the running code and its promise callbacks
 * have returned to the event loop. Such calls usually come from one caller, who has not awaited the first call.
 */
import { systemClock } from './clock.ts';

export class Ticks {
  #number = 0;
  #isEnding = false;

  /** Returns a number that is the same throughout this tick, and higher in every later tick. */
  current(): number {
    if (!this.#isEnding) {
      this.#isEnding = true;
      systemClock.afterThis(this.#end);
    }
    return this.#number;
  }

  readonly #end = (): void => {
    this.#isEnding = false;
    this.#number += 1;
  };
}
