/**
 * Decides, in the client, whether an append sends its records inside the command or as an out-of-line value.
 *
 * Records inside a command go to the log's tail, its newest records in the workers' memory. That is good for small
 * records: followers read them from memory, and many are flushed together as one extent. Records in an out-of-line
 * value skip the tail, and become an extent immediately.
 *
 * Large appends (16 KiB or more) always go out of line. Medium appends (2 to 16 KiB) go out of line if the client is
 * busy and scatters them over many logs. A flush would then find only one append in each tail, with nothing to merge.
 */
import { MIN_OUT_OF_LINE_BYTES } from '../format/out-of-line.ts';

/** Smaller appends always go inside the command, because tracking an extent costs more than copying the records. */
const MIN_SCATTERED_BYTES = 2 * 1024;
/** A client is busy while its commands are this large on average. */
const BUSY_BYTES = 128 * 1024;
/** Scattering is measured over windows of this many appended bytes, the default size at which tails are flushed. */
const WINDOW_BYTES = 8 * 1024 * 1024;
/** Appends count as scattered if a window has, on average, fewer than this many for each log. */
const MIN_APPENDS_PER_LOG = 1.5;

export class OutOfLineChoice {
  /** The medium appends of the current window. */
  #window = { logs: new Set<string>(), appends: 0, bytes: 0 };
  /** Whether the appends of the previous window were scattered. */
  #areScattered = false;
  /** Moving average of the size of this client's commands. */
  #meanBytes = 0;

  /** Returns whether an append of `bytes` to `log` should go out of line. It keeps counts: call it once per append. */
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

  /** Records that a command was sent. `bytes` is its size, including its out-of-line value. */
  sent(bytes: number): void {
    this.#meanBytes += (bytes - this.#meanBytes) / 4;
  }
}
