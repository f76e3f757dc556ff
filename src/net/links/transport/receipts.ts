/**
 * Keep-alive: on a slow link, a sender's ping waits behind its own data, so it could not tell its peer from a dead one.
 * Therefore a side that receives much and sends nothing says so unasked, with a pong (RFC 6455 §5.5.3).
 */
import { systemClock } from '../../../base/clock.ts';

/** A sign of life is due after this many bytes. */
export const MARK_BYTES = 64 * 1024;
/** Keeps a fast link from sending a receipt for each batch. */
const MIN_INTERVAL_MILLIS = 25;

export class Receipts {
  #unansweredBytes = 0;
  #lastAt = Number.NEGATIVE_INFINITY;

  /** Whatever this side sends is a sign of life. */
  sent(): void {
    this.#unansweredBytes = 0;
  }

  /** Counts bytes that have arrived. Returns true if the caller must send a receipt now. */
  isDueAfter(bytes: number): boolean {
    this.#unansweredBytes += bytes;
    if (this.#unansweredBytes < MARK_BYTES) return false;
    const now = systemClock.now();
    if (now - this.#lastAt < MIN_INTERVAL_MILLIS) return false;
    this.#lastAt = now;
    this.#unansweredBytes = 0;
    return true;
  }
}
