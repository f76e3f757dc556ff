/**
 * Builds consecutive batches of log entries in one reused buffer, for `DurableLog`. For each batch, call `begin`, and
 * then `add` for each entry. After the last batch, call `close`, pass `bytes` to the journal, and call `clear` to reuse
 * the buffer. The native journal adds the checksums. The caller must keep each batch within MAX_BATCH_BYTES.
 */
import { assert } from '../../core/assert.ts';
import { MAX_BATCH_BYTES } from '../../core/limits.ts';
import { BATCH_HEADER_BYTES, writeBatchHeader } from './batch.ts';
import { ENTRY_HEADER_BYTES } from './entries.ts';

const INITIAL_BYTES = 64 * 1024;
/** `clear` replaces a buffer that has grown beyond this size, to give the memory back. */
const MAX_KEPT_BYTES = 1024 * 1024;

export class BatchStage {
  #bytes = new Uint8Array(INITIAL_BYTES);
  #view = new DataView(this.#bytes.buffer);
  #end = 0;
  /** The offset of the open batch. This field and the following fields describe that batch. */
  #start = 0;
  #count = 0;
  #sublog = 0;
  #term = 0;
  #firstIndex = 0;

  /** The whole buffer. After `close`, its first `byteLength` bytes hold the encoded batches. */
  get bytes(): Uint8Array {
    return this.#bytes;
  }

  get byteLength(): number {
    return this.#end;
  }

  /** Size in bytes of the batch that is being built, including its header. */
  get batchBytes(): number {
    return this.#end - this.#start;
  }

  /** The index that the next entry of the open batch gets. */
  get nextIndex(): number {
    return this.#firstIndex + this.#count;
  }

  /** Closes the open batch, if any, and opens a new batch. */
  begin(sublog: number, term: number, firstIndex: number): void {
    this.close();
    this.#reserve(BATCH_HEADER_BYTES);
    this.#start = this.#end;
    this.#end += BATCH_HEADER_BYTES;
    this.#sublog = sublog;
    this.#term = term;
    this.#firstIndex = firstIndex;
  }

  add(entry: Uint8Array): void {
    const length = entry.length;
    this.#reserve(ENTRY_HEADER_BYTES + length);
    this.#view.setUint32(this.#end, length, true);
    this.#bytes.set(entry, this.#end + ENTRY_HEADER_BYTES);
    this.#end += ENTRY_HEADER_BYTES + length;
    this.#count += 1;
  }

  /** Adds `count` entries that are encoded already. */
  addSection(section: Uint8Array, count: number): void {
    this.#reserve(section.length);
    this.#bytes.set(section, this.#end);
    this.#end += section.length;
    this.#count += count;
  }

  /** Writes the header of the open batch, now that its size and entry count are known. */
  close(): void {
    if (this.#count === 0) return;
    assert(this.batchBytes >= BATCH_HEADER_BYTES + this.#count * ENTRY_HEADER_BYTES, 'entries follow a batch header');
    assert(this.batchBytes <= MAX_BATCH_BYTES, 'a staged batch is within the size limit');
    writeBatchHeader(this.#bytes, this.#start, this.batchBytes, {
      kind: 'command',
      sublog: this.#sublog,
      term: this.#term,
      firstIndex: this.#firstIndex,
      timestampMillis: 0,
      count: this.#count,
    });
    this.#count = 0;
  }

  clear(): void {
    this.#end = 0;
    this.#start = 0;
    this.#count = 0;
    if (this.#bytes.length <= MAX_KEPT_BYTES) return;
    this.#bytes = new Uint8Array(INITIAL_BYTES);
    this.#view = new DataView(this.#bytes.buffer);
  }

  #reserve(bytes: number): void {
    const needed = this.#end + bytes;
    if (needed <= this.#bytes.length) return;
    const grown = new Uint8Array(Math.max(needed, this.#bytes.length * 2));
    grown.set(this.#bytes.subarray(0, this.#end));
    this.#bytes = grown;
    this.#view = new DataView(grown.buffer);
  }
}
