/**
 * Decides, in the client, whether an append sends its records inside the command or as an out-of-line value.
 *
 * Records inside a command go to the named log's tail, its newest records in the workers' memory. That is good for
 * small records: readers get them from memory, and a flush later stores many of them together as one extent (a run of
 * records in a data blob). Records in an out-of-line value skip the tail, and become an extent immediately.
 *
 * The choice depends on the size of the append:
 * - Small (under 2 KiB): always inside the command.
 * - Large (16 KiB or more): always out of line.
 * - Medium: normally inside the command. But a busy client may scatter its appends over so many logs that a flush has
 *   nothing to merge. Such a client periodically sends one medium append per log out of line (see WINDOW_BYTES).
 */
import { MIN_OUT_OF_LINE_BYTES } from '../format/out-of-line.ts';

/** Smaller appends always go inside the command, because tracking an extent costs more than copying the records. */
const MIN_SCATTERED_BYTES = 2 * 1024;
/** A client counts as busy while the average size of its commands is at least this. */
const BUSY_BYTES = 128 * 1024;
/**
 * Scattering is measured over windows, each of which ends after this many bytes of medium appends. By default, a flush
 * begins when all tails together reach the same size, so a window shows roughly what one flush would find.
 */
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
