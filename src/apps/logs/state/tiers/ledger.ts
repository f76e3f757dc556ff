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

import { Checksum } from '../../../../node/machine/freezing/checksum.ts';
import { isBoundary, type Member, Partitions } from '../../../../node/machine/freezing/partitions.ts';
import type { FrozenState } from '../../../../node/machine/frozen-state.ts';
import type { ValuePlace } from '../../../../wire/batch/entries.ts';
import { MAX_LATER_DATA_BLOBS } from '../../../../wire/data-blob.ts';
import type { Catalog } from '../../format/queries.ts';
import { IN_MEMORY } from '../../format/tiers.ts';
import { formatOf, type Head, hashOfDataBlob, type RowOf } from '../snapshot/rows.ts';
import { Seams } from './seams.ts';

const MAX_TAIL_BYTES_FOR_COPIES = 64 * 1024 * 1024;

interface DataBlob extends Member {
  readonly id: number;
  bytes: number;
  /** A snapshot leaves this out, because restoring the logs counts it again. */
  usedBytes: number;
  readonly hasOutOfLineValues: boolean;
}

const rowOf = ({ id, bytes, hasOutOfLineValues }: DataBlob): RowOf<'dataBlob'> => ({
  kind: 'dataBlob',
  id,
  bytes,
  hasOutOfLineValues,
});
const FORMAT = formatOf('the data blobs', (dataBlob: DataBlob) => [rowOf(dataBlob)]);

export class Ledger {
  /** The running checksum of all logs, against which a snapshot is checked (../snapshot/rows.ts). */
  readonly checksumOfLogs = new Checksum();
  /** Size of all records that are in memory. */
  tailBytes = 0;
  /** Total number of extents in all logs. */
  extents = 0;
  /** Index of the log entry that contained the most recently applied operation. */
  index = 0;
  /** The out-of-line value of the command that is being applied, if it has one. Not saved in snapshots. */
  outOfLineValue: ValuePlace | undefined;
  /** True once a value in the body of a batch was applied. It stays false before version 8. */
  hasBodies = false;
  readonly seams = new Seams();
  readonly #dataBlobs = new Map<number, DataBlob>();
  readonly #partitions = new Partitions(FORMAT);
  readonly #checksum = new Checksum();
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

  get dataBlobCount(): number {
    return this.#dataBlobs.size;
  }

  get catalog(): Catalog {
    const dataBlobs = Array.from(this.#dataBlobs.values(), ({ id, bytes, usedBytes, hasOutOfLineValues }) => ({
      id,
      bytes,
      usedBytes,
      hasOutOfLineValues,
    }));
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

  isOpenForValues(id: number): boolean {
    return id !== 0 && id === this.#outOfLineDataBlob;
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
  noteOutOfLineValue({ dataBlob, offset, length, isTimed }: ValuePlace, index: number): void {
    // Make sure that the ledger knows that the data blob is open. The ledger may have missed the opening, if a
    // different state machine was running at that time.
    this.openForOutOfLineValues(dataBlob, index);
    // The pieces of a large value lie before the body of their batch, whichever command comes first.
    this.#outOfLineBytes = Math.max(this.#outOfLineBytes, offset + length);
    this.hasBodies ||= isTimed === true;
    const known = this.#dataBlobs.get(dataBlob);
    if (known === undefined) return;
    this.#partitions.changing(known);
    this.#checksum.add(-hashOfDataBlob(known));
    known.bytes = this.#outOfLineBytes;
    this.#checksum.add(hashOfDataBlob(known));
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
    this.addDataBlob(id, bytes, false).usedBytes = 1;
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
    if (id === this.#outOfLineDataBlob && !this.#dataBlobs.has(id)) this.addDataBlob(id, this.#outOfLineBytes, true);
    const dataBlob = this.#dataBlobs.get(id);
    if (dataBlob === undefined) throw new Error(`an extent of a named log lies in the unknown data blob ${id}`);
    dataBlob.usedBytes += bytes;
    if (dataBlob.usedBytes === 0) this.#forget(id);
  }

  /** Enters a data blob, of which no bytes are used yet. */
  addDataBlob(id: number, bytes: number, hasOutOfLineValues: boolean): { usedBytes: number } {
    const dataBlob = { id, bytes, usedBytes: 0, hasOutOfLineValues, partition: null, slot: 0, freezes: 0 };
    this.#forget(id);
    this.#dataBlobs.set(id, dataBlob);
    this.#partitions.add(dataBlob, isBoundary(id));
    this.#checksum.add(hashOfDataBlob(dataBlob));
    return dataBlob;
  }

  #forget(id: number): void {
    const dataBlob = this.#dataBlobs.get(id);
    if (dataBlob === undefined) return;
    this.#dataBlobs.delete(id);
    this.#partitions.remove(dataBlob);
    this.#checksum.add(-hashOfDataBlob(dataBlob));
  }

  /** The ledger's part of the head of a snapshot. */
  get head(): Head['ledger'] {
    const writing = Array.from(this.#writing, ([id, later]) => ({ id, later }));
    return { index: this.index, lastDataBlob: this.#lastDataBlob, outOfLineDataBlob: this.#outOfLineDataBlob, writing };
  }

  freeze(): FrozenState {
    return this.#partitions.freeze(this.#checksum.value);
  }

  restore({ index, lastDataBlob, outOfLineDataBlob, writing }: Head['ledger']): void {
    this.index = index;
    this.#lastDataBlob = lastDataBlob;
    this.#outOfLineDataBlob = outOfLineDataBlob;
    for (const { id, later } of writing) this.#writing.set(id, later);
  }
}
