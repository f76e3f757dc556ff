/**
 * Assigns each out-of-line value its place in a data blob, on the leader. Values are placed one after another in the
 * open data blob. That blob is closed when it is large or old enough, or when the worker stops leading.
 *
 * The pieces of large values are logged before the batch of their commands. The data blob is never closed in between, so
 * a command never refers to a data blob that is already closed.
 */
import { assert } from '../../../core/assert.ts';
import type { DataBlobRange, Index } from '../../../core/types.ts';
import { MAX_DATA_BLOB_BYTES } from '../../../wire/data-blob.ts';

/**
 * Limits at which a data blob of out-of-line values is closed. Until it is closed, a data blob can be neither deleted
 * nor archived.
 */
export interface DataBlobLimits {
  /** Close the data blob when it has this many bytes. A limit above 32 MiB is treated as 32 MiB. */
  readonly dataBlobBytes: number;
  /** Close the data blob this many milliseconds after its first out-of-line value. */
  readonly dataBlobMillis: number;
}

export class OpenDataBlob {
  /** When the open data blob is due to be closed, on the leader's monotonic clock; infinite if none is open. */
  closesAt = Number.POSITIVE_INFINITY;
  /** Id of the open data blob, which is the first index of the batch with its first value; 0 if none is open. */
  #id = 0;
  #bytes = 0;

  /**
   * Opens a new data blob, unless the open one is within its limits. Call this before the first out-of-line value of
   * each batch of commands. `index` is the first index of the batch that carries this value.
   */
  begin(index: Index, now: number, { dataBlobBytes, dataBlobMillis }: DataBlobLimits): void {
    assert(index > 0, 'the id of a data blob is never 0, which stands for no data blob');
    if (this.#id !== 0 && this.#bytes < Math.min(dataBlobBytes, MAX_DATA_BLOB_BYTES / 2) && now < this.closesAt) return;
    this.#id = index;
    this.#bytes = 0;
    this.closesAt = now + dataBlobMillis;
  }

  /** Reserves the next `length` bytes of the open data blob. */
  take(length: number): DataBlobRange {
    assert(this.#id !== 0, 'out-of-line values are placed only in an open data blob');
    this.#bytes += length;
    return { dataBlob: this.#id, offset: this.#bytes - length, length };
  }

  close(): void {
    this.#id = 0;
    this.closesAt = Number.POSITIVE_INFINITY;
  }
}
