/**
 * Keeps a slow link from looking dead while one side sends a lot of data. The sender's pings are queued behind that
 * data, so the pongs would come back too late. A receiver that has nothing else to send therefore shows that it is
 * alive with a "receipt": an unsolicited WebSocket pong (RFC 6455 §5.5.3). This class decides when a receipt is due.
 */
import { systemClock } from '../../../base/clock.ts';

/** A receipt is due after this many bytes were received without anything being sent. */
export const MARK_BYTES = 64 * 1024;
/** The minimum time between receipts. It keeps a fast link from sending a receipt for each batch. */
const MIN_INTERVAL_MILLIS = 25;

export class Receipts {
  #unansweredBytes = 0;
  #lastAt = Number.NEGATIVE_INFINITY;

  /** Call this whenever this side sends a frame. Any frame shows that this side is alive, so no receipt is needed. */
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
