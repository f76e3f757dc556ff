/**
 * Decodes records out of pooled memory, which is reused as soon as they are decoded.
 *
 * A reader may keep a record for ever, so a record must never be a view of pooled memory. A copy for each record would
 * be slow for small records. One copy for a whole page would let a single record keep a megabyte alive. So neighbouring
 * small records are copied together, as far as base/unpinned.ts allows, and each is a view of that copy.
 */
import { bufferView } from '../../../base/bytes.ts';
import { copyOf, MIN_OWN_BYTES, SLAB_BYTES, sharedCopyOf } from '../../../base/unpinned.ts';
import { BATCH_ENTRIES } from '../../../storage/log.ts';
import { u32At } from '../../../wire/byte-reader.ts';
import { type Lineage, logIdAt } from '../format/epochs.ts';
import { PAGE_BYTES } from '../format/flushed-page.ts';
import type { LogRecord } from '../format/queries.ts';
import { RECORD_HEADER_BYTES, recordAfter, recordTime } from '../format/records.ts';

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

  /** A batch ends when it has BATCH_ENTRIES records, or PAGE_BYTES. */
  nextBatch(): LogRecord[] {
    const batch: LogRecord[] = [];
    for (let batchBytes = 0; !this.isAtEnd && batch.length < BATCH_ENTRIES && batchBytes < PAGE_BYTES; ) {
      const { bytes, oldestMillis, isOwn } = this.#runs[this.#run]!;
      const start = this.#offset;
      if (start === 0) this.#millis = oldestMillis;
      const end = endOfNeighbours(bytes, start);
      const stored = bytes.subarray(start, end);
      if (isOwn) this.#decode(stored, stored.buffer, stored.byteOffset, batch);
      else if (u32At(stored, 0) < MIN_OWN_BYTES) this.#decode(stored, sharedCopyOf(stored), 0, batch);
      else this.#decode(stored, copyOf(stored.subarray(RECORD_HEADER_BYTES)).buffer, -RECORD_HEADER_BYTES, batch);
      batchBytes += end - start;
      this.#offset = end < bytes.length ? end : 0;
      if (this.#offset === 0) this.#run++;
    }
    return batch;
  }

  /** The records get views of `memory`, in which the bytes of `stored` lie shifted by `offset`. */
  #decode(stored: Uint8Array, memory: ArrayBufferLike, offset: number, batch: LogRecord[]): void {
    const { length } = stored;
    const log = this.#log;
    let index = this.#index;
    let timestampMillis = this.#millis;
    for (let at = 0; at < length; index++) {
      const end = recordAfter(stored, at);
      const bytes = bufferView(memory, offset + at + RECORD_HEADER_BYTES, end - at - RECORD_HEADER_BYTES);
      timestampMillis = recordTime(stored, at) || timestampMillis;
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
  if (u32At(run, start) >= MIN_OWN_BYTES) return end;
  while (end < run.length && u32At(run, end) < MIN_OWN_BYTES && recordAfter(run, end) - start <= SLAB_BYTES)
    end = recordAfter(run, end);
  return end;
}
