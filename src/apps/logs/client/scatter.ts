/**
 * Decides whether an append sends its records inside the command, so that they go to the log's tail in the workers'
 * memory. Normally they travel in the body of a batch, and stay where the scribes have written them.
 *
 * That costs an extent for each append, unless the log's previous append lies directly before it. If a client spreads
 * tiny appends over many logs, the leader has to read all those extents back in order to merge them. A flush of the tails
 * does the same work from memory.
 */

/** Larger appends never go to a tail. */
const MAX_TINY_BYTES = 4 * 1024;
/** Tiny appends count as scattered while the last window of them has gone to more logs than this. */
const MAX_LOGS = 8;
const WINDOW_APPENDS = 256;

export class Scatter {
  /** The logs of the current window, as far as they are needed to exceed MAX_LOGS. */
  readonly #logs = new Set<string>();
  #appends = 0;
  #wasScattered = false;

  /** Returns whether an append of `bytes` to `log` should go to the tail. It keeps counts: call it once per append. */
  isForTail(log: string, bytes: number): boolean {
    if (bytes >= MAX_TINY_BYTES) return false;
    if (this.#logs.size <= MAX_LOGS) this.#logs.add(log);
    const isScattered = this.#logs.size > MAX_LOGS;
    if (++this.#appends === WINDOW_APPENDS) {
      this.#wasScattered = isScattered;
      this.#appends = 0;
      this.#logs.clear();
    }
    return isScattered || this.#wasScattered;
  }
}
