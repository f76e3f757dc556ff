/**
 * Limits the rate at which a leader appends. The snapshot scheduler sets a limit when the log grows faster than a
 * snapshot can be taken, because the scribes' disks would otherwise fill up.
 */
import type { Clock } from '../../../base/clock.ts';
import { assert } from '../../../core/assert.ts';

/**
 * If the leader has appended less than the limit allows, it may catch up in a burst of at most this many milliseconds'
 * worth of bytes. Timers fire late, so without this allowance the actual rate would stay below the limit.
 */
const CATCH_UP_MILLIS = 50;

export class WriteThrottle {
  /** Total time for which writes were held back. */
  heldMillis = 0;
  readonly #clock: Pick<Clock, 'now' | 'setTimer'>;
  readonly #resume: () => void;
  #bytesPerMilli = Number.POSITIVE_INFINITY;
  /** The time at which the limit allows the next append, on the monotonic clock; 0 if nothing was counted yet. */
  #paidAt = 0;
  #cancel: (() => void) | null = null;

  /** `resume` is called when the next batch may be appended, after `mayAppend` has answered false. */
  constructor(clock: Pick<Clock, 'now' | 'setTimer'>, resume: () => void) {
    this.#clock = clock;
    this.#resume = resume;
  }

  /** Sets the limit. Infinity removes it. */
  limit(bytesPerSecond: number): void {
    assert(bytesPerSecond > 0, 'writes are slowed down, but never stopped');
    this.#bytesPerMilli = bytesPerSecond / 1000;
    if (bytesPerSecond !== Number.POSITIVE_INFINITY) return;
    this.#paidAt = 0;
    if (this.#cancel !== null) this.#wake();
  }

  get mayAppend(): boolean {
    if (this.#paidAt === 0) return true;
    const millis = this.#paidAt - this.#clock.now();
    if (millis <= 0) return true;
    if (this.#cancel === null) this.heldMillis += millis;
    this.#cancel ??= this.#clock.setTimer(millis, () => this.#wake());
    return false;
  }

  appended(bytes: number): void {
    if (this.#bytesPerMilli === Number.POSITIVE_INFINITY) return;
    this.#paidAt = Math.max(this.#paidAt, this.#clock.now() - CATCH_UP_MILLIS) + bytes / this.#bytesPerMilli;
  }

  stop(): void {
    this.#cancel?.();
    this.#cancel = null;
  }

  #wake(): void {
    this.stop();
    this.#resume();
  }
}
