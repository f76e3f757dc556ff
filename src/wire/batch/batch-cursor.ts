/** Reads the entries of consecutive batches without copying them. The journal has verified the checksums. */
import { ScriptoriumError } from '../../base/errors.ts';
import { BATCH_HEADER_BYTES, readBatchPlace } from './batch.ts';
import { commandStart, ENTRY_HEADER_BYTES, entryLength } from './entries.ts';

export class BatchCursor {
  readonly #bytes: Uint8Array;
  #offset = 0;
  /** Number of entries in the current batch that have not been returned yet. */
  #left = 0;
  #index = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  /** Index of the entry that `next` returned last. */
  get index(): number {
    return this.#index;
  }

  /** The next entry as a view; null after the last. Throws BAD_BATCH for one that runs past the end of the input. */
  next(): Uint8Array | null {
    while (this.#left === 0) {
      if (this.#offset === this.#bytes.length) return null;
      this.#enterBatch();
    }
    const length = entryLength(this.#bytes, this.#offset);
    if (length < 0) throw new ScriptoriumError('BAD_BATCH', 'an entry leads past the end of what was read');
    const start = commandStart(this.#bytes, this.#offset);
    this.#offset += ENTRY_HEADER_BYTES + length;
    this.#left -= 1;
    this.#index += 1;
    return this.#bytes.subarray(start, this.#offset);
  }

  #enterBatch(): void {
    const { firstIndex, count } = readBatchPlace(this.#bytes, this.#offset);
    this.#offset += BATCH_HEADER_BYTES;
    this.#index = firstIndex - 1;
    this.#left = count;
  }
}
