/**
 * Chooses the size limit for a leader's next batches. The limit grows with the load, because larger batches cost less
 * per command.
 */
import { MAX_BATCH_RESULTS_BYTES } from '../../../core/limits.ts';

/**
 * A batch grows only while the expected size of its commands' results stays below this. Results that exceed
 * MAX_BATCH_RESULTS_BYTES are replaced by errors. The expected size is only an estimate, so this limit is much lower.
 */
const RESULTS_BYTES = MAX_BATCH_RESULTS_BYTES / 4;

export interface BatchSizes {
  /** Size in bytes up to which a batch may grow at any load. A batch this large justifies a disk write of its own. */
  readonly baseBatchBytes: number;
  /** Size in bytes up to which a batch may grow under a heavy load. A larger proposal gets a batch of its own. */
  readonly maxBatchBytes: number;
  /**
   * The number of stages that can each process a batch at the same time. There are at most three: the leader, the
   * scribes and the state machine. To give every stage work, a batch grows only to the size of all unanswered proposals
   * divided by `stages`. With 3 stages and 900 KiB of such proposals, that is 300 KiB.
   */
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
