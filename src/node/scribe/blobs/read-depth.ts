/**
 * Decides how many bytes of data blobs may be on their way from the disk at one time.
 *
 * A disk serves requests roughly in order, so a write of the log waits for the reads that were submitted before it. A
 * reader is fastest with a deep queue of large reads, and that queue then delays every small write. But a fixed shallow
 * queue would slow readers down for nothing while nobody writes, and would let a busy writer outrun its readers. So the
 * depth follows the writes: it is full while the log is idle, and otherwise proportional to the rate of the log.
 */
import type { Clock } from '../../../base/clock.ts';

export const MAX_DEPTH_BYTES = 2 * 1024 * 1024;
export const MIN_DEPTH_BYTES = 128 * 1024;
/** While the log grows, the depth is what the log grows by in this time. */
const DEPTH_MILLIS = 20;
/** The log's rate is measured over periods of at least this length. */
const PERIOD_MILLIS = 250;

export class ReadDepth {
  readonly #clock: Pick<Clock, 'now'>;
  readonly #apply: (bytes: number) => void;
  #period: { readonly since: number; readonly loggedBytes: number } | null = null;

  /** `apply` is called with the depth in bytes, at the end of each period. */
  constructor(clock: Pick<Clock, 'now'>, apply: (bytes: number) => void) {
    this.#clock = clock;
    this.#apply = apply;
  }

  /** Call this regularly with the total bytes that the log has received. */
  observe(loggedBytes: number): void {
    const now = this.#clock.now();
    const period = this.#period;
    if (period !== null && now - period.since < PERIOD_MILLIS) return;
    this.#period = { since: now, loggedBytes };
    if (period === null || loggedBytes <= period.loggedBytes) this.#apply(MAX_DEPTH_BYTES);
    else {
      const bytes = Math.round(((loggedBytes - period.loggedBytes) * DEPTH_MILLIS) / (now - period.since));
      this.#apply(Math.min(MAX_DEPTH_BYTES, Math.max(MIN_DEPTH_BYTES, bytes)));
    }
  }
}
