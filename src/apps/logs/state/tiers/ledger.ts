/**
 * Space accounting for the state machine of named logs. The ledger counts the bytes that all logs together hold in
 * memory, and the bytes that they use in each data blob. When a data blob's used bytes reach 0, the ledger forgets that
 * data blob. Unless the data blob is still open, it is then missing from the catalog (the list of needed data blobs),
 * so the scribes delete it.
 *
 * Data blobs are filled in two ways:
 * - The flusher opens a data blob to get an id (`open`), writes it to the scribes, and then commits it (`commit`).
 * - Out-of-line values are appended to one data blob at a time (`openForOutOfLineValues`), which needs no commit.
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
  /** Size of all records that are in memory. */
  tailBytes = 0;
  /** Total number of extents in all logs. */
  extents = 0;
  /** Index of the log entry that contained the most recently applied operation. */
  index = 0;
  /** The command that is being applied; null between commands. This field is not saved in snapshots. */
  source: Source | null = null;
  readonly #dataBlobs = new Map<number, { bytes: number; usedBytes: number; readonly hasOutOfLineValues: boolean }>();
  /** The highest id of a data blob that was ever opened. */
  #lastDataBlob = 0;
  /**
   * The data blobs that the flusher has opened and can still commit. Maps each id to the number of data blobs that were
   * opened after it.
   */
  readonly #writing = new Map<number, number>();
  /** Id of the data blob that currently receives out-of-line values; 0 if there is none. */
  #outOfLineDataBlob = 0;
  /** The offset in that data blob at which its last out-of-line value ends. */
  #outOfLineBytes = 0;

  /**
   * Whether memory has room for copied records, which forks and dead letters create. Copies need a limit of their own,
   * because a small command can copy many records, and the leader's backpressure sees only the size of commands.
   */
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

  /**
   * Opens a data blob and returns its id, which is the index of the current log entry. Returns null if this entry has
   * already opened a data blob.
   */
  open(): number | null {
    if (this.index <= this.#lastDataBlob) return null;
    this.#opened(this.index);
    this.#writing.set(this.index, 0);
    return this.index;
  }

  /**
   * Notes that out-of-line values go to the data blob `id` from now on. Returns false if nothing has changed.
   * @param id - The data blob's id, or 0 if no data blob is open for out-of-line values.
   * @param index - The index of the log entry that is being applied.
   */
  openForOutOfLineValues(id: number, index: number): boolean {
    if (id === this.#outOfLineDataBlob) return false;
    this.#outOfLineDataBlob = id;
    this.#outOfLineBytes = 0;
    this.index = index;
    if (id !== 0) this.#opened(id);
    return true;
  }

  /**
   * Adds an out-of-line value to the size of its data blob. The value occupies that space even if the state machine
   * refuses the appends that refer to it.
   */
  noteOutOfLineValue({ dataBlob, offset, length }: DataBlobRange, index: number): void {
    // Make sure that the ledger knows that the data blob is open. The ledger may have missed the opening, if a
    // different state machine was running at that time.
    this.openForOutOfLineValues(dataBlob, index);
    this.#outOfLineBytes = offset + length;
    const known = this.#dataBlobs.get(dataBlob);
    if (known !== undefined) known.bytes = this.#outOfLineBytes;
  }

  /**
   * Notes a newly opened data blob. An uncommitted data blob is abandoned once MAX_LATER_DATA_BLOBS others have been
   * opened after it. It can then no longer be committed.
   */
  #opened(id: number): void {
    this.#lastDataBlob = Math.max(this.#lastDataBlob, id);
    for (const [earlier, later] of this.#writing)
      if (later + 1 < MAX_LATER_DATA_BLOBS) this.#writing.set(earlier, later + 1);
      else this.#writing.delete(earlier);
  }

  /**
   * Closes the open data blob `id` with a size of `bytes`, and calls `fill`, which moves extents into it. Returns false
   * if that data blob is not open.
   */
  commit(id: number, bytes: number, fill: () => void): boolean {
    if (!this.#writing.delete(id)) return false;
    // `use` forgets a data blob whose used bytes reach 0. Count one extra byte to prevent that during `fill`.
    this.#dataBlobs.set(id, { bytes, usedBytes: 1, hasOutOfLineValues: false });
    fill();
    this.use(id, -1);
    return true;
  }

  /** Adds `bytes`, which may be negative, to the used bytes of a data blob, or to `tailBytes` if `id` is IN_MEMORY. */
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

  /** Writes the ledger to a snapshot. The used bytes are omitted, because restoring the logs recounts them. */
  write(writer: ByteWriter): void {
    for (const number of [
      this.index,
      this.#lastDataBlob,
      this.#outOfLineDataBlob,
      this.#writing.size,
      ...[...this.#writing].flat(),
    ])
      writer.u64(number);
    writer.u32(this.#dataBlobs.size);
    for (const [id, { bytes, hasOutOfLineValues }] of this.#dataBlobs) {
      writer.u64(id);
      writer.u32(bytes);
      writer.u8(Number(hasOutOfLineValues));
    }
  }

  restore(reader: ByteReader): void {
    this.index = reader.u64();
    this.#lastDataBlob = reader.u64();
    this.#outOfLineDataBlob = reader.u64();
    for (let left = reader.u64(); left > 0; left--) this.#writing.set(reader.u64(), reader.u64());
    for (let left = reader.u32(); left > 0; left--)
      this.#dataBlobs.set(reader.u64(), { bytes: reader.u32(), usedBytes: 0, hasOutOfLineValues: reader.flag() });
  }
}
