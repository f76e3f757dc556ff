/**
 * Chooses how large a leader's next batches may become. Under a heavy load, larger batches cost less for each command.
 */
import { MAX_BATCH_RESULTS_BYTES } from '../../../core/limits.ts';

/**
 * A batch grows only while its expected results stay below this size. The margin matters: excess results are dropped.
 */
const RESULTS_BYTES = MAX_BATCH_RESULTS_BYTES / 4;

export interface BatchSizes {
  /** Size in bytes up to which a batch may always grow. A batch of this size is worth its own write to the disk. */
  readonly baseBatchBytes: number;
  /** Size in bytes up to which a batch may grow under a heavy load. A larger proposal gets a batch of its own. */
  readonly maxBatchBytes: number;
  /** Number of batches that can be worked on at the same time. The load is split into at least this many batches. */
  readonly stages: number;
}

export class BatchSize {
  readonly #sizes: BatchSizes;
  #loadBytes = 0;
  /** Bytes of results for each byte of commands, in the last batch that was applied. */
  #resultsRatio = Number.POSITIVE_INFINITY;

  /** The fields of `sizes` may change at any time, so they are read at each use. */
  constructor(sizes: BatchSizes) {
    this.#sizes = sizes;
  }

  get limitBytes(): number {
    const { baseBatchBytes, maxBatchBytes, stages } = this.#sizes;
    const grown = Math.min(this.#loadBytes / stages, RESULTS_BYTES / this.#resultsRatio, maxBatchBytes);
    return Math.max(baseBatchBytes, grown);
  }

  /** True if the load has made batches grow as far as they may. */
  get isFullyGrown(): boolean {
    const { baseBatchBytes, maxBatchBytes } = this.#sizes;
    return maxBatchBytes > baseBatchBytes && this.limitBytes === maxBatchBytes;
  }

  /** Records the current load: `bytes` is the size of all proposals that have no answer yet. */
  loaded(bytes: number): void {
    this.#loadBytes = bytes;
  }

  applied(commandBytes: number, resultsBytes: number): void {
    this.#resultsRatio = resultsBytes / commandBytes;
  }
}
