/**
 * Gives out-of-line values their places. They follow each other in one data blob, until that is large or old enough, or the leadership ends. The
 * out-of-line values of one batch of commands lie in one data blob, so no command names a data blob that the log has closed before it.
 */
import type { DataBlobRange, Index } from '../../../core/types.ts';
import { MAX_DATA_BLOB_BYTES } from '../../../wire/data-blob.ts';

/** When a data blob of out-of-line values is closed. Until then it is neither deleted nor archived. */
export interface DataBlobLimits {
  /** At so many bytes, and at 32 MiB at the latest. */
  readonly dataBlobBytes: number;
  /** So many milliseconds after its first out-of-line value. */
  readonly dataBlobMillis: number;
}

export class OpenDataBlob {
  /** By the leader's monotonic clock; infinite if no data blob is open. */
  closesAt = Number.POSITIVE_INFINITY;
  #id = 0;
  #bytes = 0;

  /** Call this before the first out-of-line value of a batch of commands, which begins at the entry `index`. */
  begin(index: Index, now: number, { dataBlobBytes, dataBlobMillis }: DataBlobLimits): void {
    if (this.#id !== 0 && this.#bytes < Math.min(dataBlobBytes, MAX_DATA_BLOB_BYTES / 2) && now < this.closesAt) return;
    this.#id = index;
    this.#bytes = 0;
    this.closesAt = now + dataBlobMillis;
  }

  take(length: number): DataBlobRange {
    this.#bytes += length;
    return { dataBlob: this.#id, offset: this.#bytes - length, length };
  }

  close(): void {
    this.#id = 0;
    this.closesAt = Number.POSITIVE_INFINITY;
  }
}
