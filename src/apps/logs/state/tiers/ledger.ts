/**
 * Space accounting: counts what all logs together hold in memory and in each data blob. A data blob that nothing lies in any more is
 * forgotten.
 */

import type { DataBlobRange } from '../../../../core/types.ts';
import type { ByteReader } from '../../../../wire/byte-reader.ts';
import type { ByteWriter } from '../../../../wire/byte-writer.ts';
import { MAX_LATER_DATA_BLOBS } from '../../../../wire/data-blob.ts';
import type { Catalog } from '../../format/queries.ts';
import { IN_MEMORY } from '../../format/tiers.ts';
import type { Source } from './origins.ts';

const MAX_TAIL_BYTES_FOR_COPIES = 64 * 1024 * 1024;

export class Ledger {
  tailBytes = 0;
  /** Number of the extents of all logs. */
  extents = 0;
  /** Index of the entry with the last operation. */
  index = 0;
  /** No part of the state. Null while the records that come are not those of a command. */
  source: Source | null = null;
  readonly #dataBlobs = new Map<number, { bytes: number; usedBytes: number; readonly hasOutOfLineValues: boolean }>();
  #lastDataBlob = 0;
  /** The data blobs that can still be committed, each with the number of those that were opened since. */
  readonly #writing = new Map<number, number>();
  /** The data blob that out-of-line values go to, or 0; and where the last out-of-line value in it ends. */
  #outOfLineDataBlob = 0;
  #outOfLineBytes = 0;

  /** Forks and dead letters copy records, and the leader's throttle does not see that coming. So they have this bound. */
  get admitsCopies(): boolean {
    return this.tailBytes < MAX_TAIL_BYTES_FOR_COPIES;
  }

  get catalog(): Catalog {
    const dataBlobs = Array.from(this.#dataBlobs, ([id, usage]) => ({ id, ...usage }));
    const { index, tailBytes } = this;
    const storedBytes = dataBlobs.reduce((sum, { usedBytes }) => sum + usedBytes, tailBytes);
    dataBlobs.sort((one, other) => one.id - other.id);
    return {
      index,
      through: this.#lastDataBlob,
      writing: [...this.#writing.keys()],
      outOfLineDataBlob: this.#outOfLineDataBlob,
      storedBytes,
      tailBytes,
      dataBlobs,
    };
  }

  hasOutOfLineValues(id: number): boolean {
    return this.#dataBlobs.get(id)?.hasOutOfLineValues === true;
  }

  /** Gives out the index of this entry as the id of a data blob; null if it has done so already. */
  open(): number | null {
    if (this.index <= this.#lastDataBlob) return null;
    this.#opened(this.index);
    this.#writing.set(this.index, 0);
    return this.index;
  }

  /** See `BuiltInStateMachine.packOpened`. Returns whether anything has changed. */
  openForOutOfLineValues(id: number, index: number): boolean {
    if (id === this.#outOfLineDataBlob) return false;
    this.#outOfLineDataBlob = id;
    this.#outOfLineBytes = 0;
    this.index = index;
    if (id !== 0) this.#opened(id);
    return true;
  }

  /** An out-of-line value takes space in its data blob, whatever becomes of its command. */
  noteOutOfLineValue({ dataBlob, offset, length }: DataBlobRange, index: number): void {
    this.openForOutOfLineValues(dataBlob, index); // other code may have run when it was opened
    this.#outOfLineBytes = offset + length;
    const known = this.#dataBlobs.get(dataBlob);
    if (known !== undefined) known.bytes = this.#outOfLineBytes;
  }

  #opened(id: number): void {
    this.#lastDataBlob = Math.max(this.#lastDataBlob, id);
    for (const [earlier, later] of this.#writing)
      if (later + 1 < MAX_LATER_DATA_BLOBS) this.#writing.set(earlier, later + 1);
      else this.#writing.delete(earlier);
  }

  /** Closes a data blob and lets `fill` put extents into it. Returns false if it is not being written. */
  commit(id: number, bytes: number, fill: () => void): boolean {
    if (!this.#writing.delete(id)) return false;
    // It counts as used while it is filled, lest it be forgotten halfway.
    this.#dataBlobs.set(id, { bytes, usedBytes: 1, hasOutOfLineValues: false });
    fill();
    this.use(id, -1);
    return true;
  }

  /** Counts `bytes` more of a data blob as used, or fewer if negative. */
  use(id: number, bytes: number): void {
    if (id === IN_MEMORY) {
      this.tailBytes += bytes;
      return;
    }
    if (id === this.#outOfLineDataBlob && !this.#dataBlobs.has(id))
      this.#dataBlobs.set(id, { bytes: this.#outOfLineBytes, usedBytes: 0, hasOutOfLineValues: true });
    const dataBlob = this.#dataBlobs.get(id);
    if (dataBlob === undefined) throw new Error(`an extent of a named log lies in the unknown data blob ${id}`);
    dataBlob.usedBytes += bytes;
    if (dataBlob.usedBytes === 0) this.#dataBlobs.delete(id);
  }

  /** What is used is not written: the logs count it again as they are restored. */
  write(writer: ByteWriter): void {
    for (const number of [this.index, this.#lastDataBlob, this.#outOfLineDataBlob, this.#writing.size, ...[...this.#writing].flat()])
      writer.u64(number);
    writer.u32(this.#dataBlobs.size);
    for (const [id, { bytes, hasOutOfLineValues }] of this.#dataBlobs) {
      writer.u64(id);
      writer.u32(bytes);
      writer.u8(Number(hasOutOfLineValues));
    }
  }

  restore(reader: ByteReader): void {
    [this.index, this.#lastDataBlob, this.#outOfLineDataBlob] = [reader.u64(), reader.u64(), reader.u64()];
    for (let left = reader.u64(); left > 0; left--) this.#writing.set(reader.u64(), reader.u64());
    for (let left = reader.u32(); left > 0; left--)
      this.#dataBlobs.set(reader.u64(), { bytes: reader.u32(), usedBytes: 0, hasOutOfLineValues: reader.flag() });
  }
}
