/**
 * Walks the entries of the batches that a `DurableLog` has stored (batch-stage.ts). The journal has verified their
 * checksums. A no-op batch is the placeholder of entries that a repair has marked as lost. The cursor visits those
 * entries too, so that no reader can pass over them by mistake.
 */
import { asBuffer, bufferView } from '../../base/bytes.ts';
import { copyOf, MIN_OWN_BYTES, SLAB_BYTES, sharedCopyOf } from '../../base/unpinned.ts';
import { u32At } from '../byte-reader.ts';
import { ENTRY_HEADER_BYTES } from './entries.ts';
import { BATCH_HEADER_BYTES, badBatch, readBatchHeader } from './envelope.ts';

export class BatchCursor {
  /** The log of the current entry. */
  sublog = 0;
  /** The index of the current entry. */
  index = 0;
  /** The index of the last entry in the current batch. */
  lastInBatch = 0;
  /** True if the current entry was lost, and so were all others of its batch. It then has no bytes. */
  isLost = false;
  /** The offsets at which the bytes of the current entry start and end. */
  start = 0;
  end = 0;
  readonly #bytes: Uint8Array;
  /**
   * The offset at which the current batch ends. Truncated entries may remain before this offset: if a log was truncated
   * inside a batch, the journal returns the whole batch and only lowers the count in the header.
   */
  #batchEnd = 0;
  /** A copy of the bytes from the offset `#copyStart` to `#copyEnd`, of which `keep` hands out views. */
  #copy: ArrayBufferLike | null = null;
  #copyStart = 0;
  #copyEnd = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  /** Moves to the next entry, or returns false at the end. Throws BAD_BATCH if an entry extends past its batch. */
  next(): boolean {
    if (this.index === this.lastInBatch) {
      if (this.#batchEnd === this.#bytes.length) return false;
      this.#enterBatch();
    }
    this.index += 1;
    if (this.isLost) return true;
    this.start = this.end + ENTRY_HEADER_BYTES;
    this.end = this.start > this.#batchEnd ? this.start : this.start + u32At(this.#bytes, this.end);
    if (this.end > this.#batchEnd) throw badBatch('an entry extends past its end');
    return true;
  }

  /**
   * Returns a copy of an entry that a caller may keep (base/unpinned.ts). It is the current entry, unless the offsets of
   * an earlier one are given. Allocating costs more than copying, so small entries are copied together with those that
   * are likely to be asked for next.
   */
  keep(start = this.start, end = this.end): Buffer {
    if (end - start >= MIN_OWN_BYTES) return asBuffer(copyOf(this.#bytes.subarray(start, end)));
    // A copy that was detached has the length 0, so it is replaced too.
    if (this.#copy === null || start < this.#copyStart || end > this.#copyEnd || this.#copy.byteLength === 0) {
      this.#copyStart = start < this.start ? Math.max(0, end - SLAB_BYTES) : start;
      this.#copyEnd = Math.min(this.#copyStart + SLAB_BYTES, this.#bytes.length);
      this.#copy = sharedCopyOf(this.#bytes.subarray(this.#copyStart, this.#copyEnd));
    }
    return bufferView(this.#copy, start - this.#copyStart, end - start);
  }

  #enterBatch(): void {
    const { kind, sublog, firstIndex, count, end } = readBatchHeader(this.#bytes, this.#batchEnd);
    if (count === 0) throw badBatch('it has no entries');
    this.start = this.#batchEnd + BATCH_HEADER_BYTES;
    this.end = this.start;
    this.#batchEnd = end;
    this.sublog = sublog;
    this.index = firstIndex - 1;
    this.lastInBatch = firstIndex + count - 1;
    this.isLost = kind === 'noop';
  }
}
