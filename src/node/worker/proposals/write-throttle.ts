/**
 * Limits the rate at which a leader appends. A limit can have two causes, and the lower limit applies:
 * - `snapshot`: the log grows faster than a snapshot can be taken, so the scribes' disks would fill up
 *   (../snapshots/scheduler.ts).
 * - `catchUp`: the log grows faster than a new or returning scribe can copy it (catch-up-throttle.ts).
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
  /** The limit for each cause, in bytes per second. */
  readonly #limits = { snapshot: Number.POSITIVE_INFINITY, catchUp: Number.POSITIVE_INFINITY };
  #bytesPerMilli = Number.POSITIVE_INFINITY;
  /** The time at which the limit allows the next append, on the monotonic clock; 0 if nothing was counted yet. */
  #paidAt = 0;
  #cancel: (() => void) | null = null;

  /** `resume` is called when the next batch may be appended, after `mayAppend` has answered false. */
  constructor(clock: Pick<Clock, 'now' | 'setTimer'>, resume: () => void) {
    this.#clock = clock;
    this.#resume = resume;
  }

  /** Sets the limit for one cause. Infinity removes that limit. */
  limit(bytesPerSecond: number, cause: 'snapshot' | 'catchUp'): void {
    assert(bytesPerSecond > 0, 'writes are slowed down, but never stopped');
    this.#limits[cause] = bytesPerSecond;
    this.#bytesPerMilli = Math.min(this.#limits.snapshot, this.#limits.catchUp) / 1000;
    if (this.#bytesPerMilli !== Number.POSITIVE_INFINITY) return;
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
