/**
 * Builds consecutive batches of log entries in one reused buffer, for `DurableLog`. Call `begin` for each log, and then
 * add its entries. After the last entry, call `close`, pass `bytes` to the journal, and call `clear` to reuse the
 * buffer. The native journal adds the checksums, and writes the whole buffer atomically.
 *
 * A batch is the least that the journal can find and check, so it is what reading one entry costs, and what one changed
 * byte destroys. The stage therefore begins a new batch whenever the open batch would exceed SPLIT_BYTES, even inside an
 * atomic append. A repair must not cut a log inside such an append. So if an append goes on in the next batch, a batch
 * has the index at which that append began. The index takes the place of the timestamp, which these batches lack.
 */
import { assert } from '../../core/assert.ts';
import { u32At } from '../byte-reader.ts';
import { ENTRY_HEADER_BYTES } from './entries.ts';
import { BATCH_HEADER_BYTES, readBatchHeader, writeBatchHeader } from './envelope.ts';

/** Only a batch with a single entry is larger. Each batch takes 80 bytes on the disk, and 24 in the journal's index. */
export const SPLIT_BYTES = 16 * 1024;
const INITIAL_BYTES = 64 * 1024;
/** `clear` replaces a buffer that has grown beyond this size, to give the memory back. */
const MAX_KEPT_BYTES = 2 * 1024 * 1024;

/** Returns the first index of the append that goes on in the next batch, or 0 if an append ends with this batch. */
export const unfinishedFromOf = (batch: Uint8Array): number => readBatchHeader(batch, 0).timestampMillis;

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

  /** Adds one entry. `position` counts the entries of the same atomic append that were added before. */
  add(entry: Uint8Array, position = 0): void {
    const length = entry.length;
    if (this.#count > 0 && ENTRY_HEADER_BYTES + length > this.#room) this.#split(position);
    this.#reserve(ENTRY_HEADER_BYTES + length);
    this.#view.setUint32(this.#end, length, true);
    this.#bytes.set(entry, this.#end + ENTRY_HEADER_BYTES);
    this.#end += ENTRY_HEADER_BYTES + length;
    this.#count += 1;
  }

  /** Adds the entries of one atomic append that are encoded already, and whose lengths were checked. */
  addSection(section: Uint8Array): void {
    let copied = 0;
    for (let offset = 0, position = 0; offset < section.length; position++) {
      const next = offset + ENTRY_HEADER_BYTES + u32At(section, offset);
      if (this.#count > 0 && next - copied > this.#room) {
        this.#copy(section.subarray(copied, offset));
        copied = offset;
        this.#split(position);
      }
      this.#count += 1;
      offset = next;
    }
    this.#copy(section.subarray(copied));
  }

  /** Writes the header of the open batch, now that its size and entry count are known. */
  close(unfinishedFrom = 0): void {
    if (this.#count === 0) return;
    const batchBytes = this.#end - this.#start;
    assert(batchBytes >= BATCH_HEADER_BYTES + this.#count * ENTRY_HEADER_BYTES, 'entries follow a batch header');
    writeBatchHeader(this.#bytes, this.#start, batchBytes, {
      kind: 'command',
      sublog: this.#sublog,
      term: this.#term,
      firstIndex: this.#firstIndex,
      timestampMillis: unfinishedFrom,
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

  /** The bytes that the open batch can still take. */
  get #room(): number {
    return SPLIT_BYTES - (this.#end - this.#start);
  }

  #split(unfinishedEntries: number): void {
    const { nextIndex } = this;
    this.close(unfinishedEntries === 0 ? 0 : nextIndex - unfinishedEntries);
    this.begin(this.#sublog, this.#term, nextIndex);
  }

  #copy(entries: Uint8Array): void {
    this.#reserve(entries.length);
    this.#bytes.set(entries, this.#end);
    this.#end += entries.length;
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
