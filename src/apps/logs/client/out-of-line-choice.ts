/**
 * Decides which appends travel in an out-of-line value. A tail gathers a log's small records into one extent, and serves its followers from
 * memory. But if a busy client scatters them over so many logs that each is flushed alone, the tails only cost time.
 */
import { MIN_OUT_OF_LINE_BYTES } from '../format/out-of-line.ts';

/** Below this, to note an extent costs more than to copy the record. */
const MIN_SCATTERED_BYTES = 2 * 1024;
/** A client is busy while its commands are this large on average. */
const BUSY_BYTES = 128 * 1024;
/** Tails are flushed at this size by default. */
const WINDOW_BYTES = 8 * 1024 * 1024;
/** Appends are scattered if a window has fewer than so many for each log. */
const MIN_APPENDS_PER_LOG = 1.5;

export class OutOfLineChoice {
  #window = { logs: new Set<string>(), appends: 0, bytes: 0 };
  /** In the window before. */
  #areScattered = false;
  #meanBytes = 0;

  /** Call this once for each append. */
  takes(log: string, bytes: number): boolean {
    if (bytes < MIN_SCATTERED_BYTES || bytes >= MIN_OUT_OF_LINE_BYTES) return bytes >= MIN_OUT_OF_LINE_BYTES;
    const window = this.#window;
    const isFirst = !window.logs.has(log);
    window.logs.add(log);
    window.appends++;
    window.bytes += bytes;
    if (window.bytes >= WINDOW_BYTES) {
      this.#areScattered = window.appends < MIN_APPENDS_PER_LOG * window.logs.size;
      this.#window = { logs: new Set(), appends: 0, bytes: 0 };
    }
    return isFirst && this.#areScattered && this.#meanBytes >= BUSY_BYTES;
  }

  /** `bytes`: of a command and its out-of-line value. */
  sent(bytes: number): void {
    this.#meanBytes += (bytes - this.#meanBytes) / 4;
  }
}
