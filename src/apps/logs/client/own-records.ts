/**
 * Decodes records out of pooled memory, which is reused as soon as they are decoded.
 *
 * A reader may keep a record for ever, so a record must never be a view of pooled memory. A copy for each record would
 * be slow for small records. One copy for a whole page would let a single record keep a megabyte alive. So neighbouring
 * records are copied together, as many as `unpinned` allows to share a buffer, and each record is a view of that copy.
 */
import { bufferView } from '../../../base/bytes.ts';
import { copyOf, maxPinnedBytesOf } from '../../../base/unpinned.ts';
import { u32At } from '../../../wire/byte-reader.ts';
import { type Lineage, logIdAt } from '../format/epochs.ts';
import { PAGE_BYTES } from '../format/flushed-page.ts';
import type { LogRecord } from '../format/queries.ts';
import { RECORD_HEADER_BYTES, recordAfter, recordTime } from '../format/records.ts';

/**
 * A batch ends when it has this many records, or PAGE_BYTES. Each minor garbage collection has to move the objects of
 * the batch that is in use, so larger batches of small records are slower.
 */
const BATCH_RECORDS = 512;

/** Whole, consecutive records, as they are stored. `oldestMillis` is the time of the first record. */
export interface StoredRun {
  readonly bytes: Uint8Array;
  readonly oldestMillis: number;
  /** True if the run is one record in a buffer that is never reused, so that it needs no copy. */
  readonly isOwn: boolean;
}

/** Decodes consecutive runs, one batch at a time. No record is a view of memory that is reused. */
export class OwnRecords {
  readonly #log: Lineage;
  readonly #runs: readonly StoredRun[];
  /** The position of the next record: the number of its run, and its offset in that run. */
  #run = 0;
  #offset = 0;
  #index: number;
  /** The time of the previous record, which a record that is stored with the time 0 shares. */
  #millis = 0;

  constructor(log: Lineage, firstIndex: number, runs: readonly StoredRun[]) {
    this.#log = log;
    this.#index = firstIndex;
    this.#runs = runs;
  }

  /** True if all records are decoded, so that the memory of the runs is no longer needed. */
  get isAtEnd(): boolean {
    return this.#run === this.#runs.length;
  }

  nextBatch(): LogRecord[] {
    const batch: LogRecord[] = [];
    for (let batchBytes = 0; !this.isAtEnd && batch.length < BATCH_RECORDS && batchBytes < PAGE_BYTES; ) {
      const { bytes, oldestMillis, isOwn } = this.#runs[this.#run]!;
      const start = this.#offset;
      if (start === 0) this.#millis = oldestMillis;
      const end = endOfNeighbours(bytes, start);
      this.#decode(isOwn ? bytes : copyOf(bytes.subarray(start, end)), batch);
      batchBytes += end - start;
      this.#offset = end < bytes.length ? end : 0;
      if (this.#offset === 0) this.#run++;
    }
    return batch;
  }

  #decode(copy: Uint8Array, batch: LogRecord[]): void {
    const { buffer: memory, byteOffset: offset } = copy;
    const { length } = copy;
    const log = this.#log;
    let index = this.#index;
    let timestampMillis = this.#millis;
    for (let at = 0; at < length; index++) {
      const end = recordAfter(copy, at);
      const bytes = bufferView(memory, offset + at + RECORD_HEADER_BYTES, end - at - RECORD_HEADER_BYTES);
      timestampMillis = recordTime(copy, at) || timestampMillis;
      batch.push({ logId: logIdAt(log, index), index, timestampMillis, bytes });
      at = end;
    }
    this.#index = index;
    this.#millis = timestampMillis;
  }
}

/** Returns the offset at which the records end that may share a buffer with the record at `start`. */
function endOfNeighbours(run: Uint8Array, start: number): number {
  let end = recordAfter(run, start);
  let shortestBytes = u32At(run, start);
  while (end < run.length) {
    const bytes = u32At(run, end);
    shortestBytes = Math.min(shortestBytes, bytes);
    const next = end + RECORD_HEADER_BYTES + bytes;
    if (next - start > maxPinnedBytesOf(shortestBytes)) break;
    end = next;
  }
  return end;
}
