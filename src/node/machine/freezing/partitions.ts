/**
 * Copy on write for a table of any size, such as the timers of a typed machine or the named logs. With it, a built-in
 * state machine can freeze its state (../frozen-state.ts).
 *
 * A table keeps its own maps and heaps for finding its *items*. It also enters each item here, in the order of their
 * creation, and calls `changing` before it changes an item. In a snapshot, an item is one or more *rows*.
 *
 * **Freezing is quick.** The items are kept in *partitions* of a few hundred, and `freeze` only notes the partitions.
 * Later, the first change of an item copies the rows of that item, and the list of its partition's items.
 *
 * **The next snapshot is small.** A partition that has not changed keeps its pieces. If partitions ended after a fixed
 * number of items, one removed item would shift all later boundaries. So a partition ends after a *boundary item*, which
 * a hash of the item's identity selects. A large partition is cut into pieces in the same way, by a hash of its rows.
 * Boundaries thus follow from the content. They are alike on all workers and after a restart, so that even a piece
 * which is encoded anew mostly has the bytes of a piece that is already stored.
 *
 * **The snapshot is checked**, in two steps:
 * 1. Each piece is decoded as a restore would decode it, and compared with the rows that were encoded.
 * 2. The checksums of those rows must add up to the running checksum that the table had when it was frozen. The table
 *    updates that checksum where it changes a field, without the help of this file. So if the table fails to call
 *    `changing`, the sums differ, whether the change came during this snapshot or since the last one.
 */
import { assert } from '../../../core/assert.ts';
import { ByteReader } from '../../../wire/byte-reader.ts';
import { ByteWriter } from '../../../wire/byte-writer.ts';
import type { FrozenPiece, FrozenState } from '../frozen-state.ts';
import { mixWord } from './checksum.ts';
import { isSameData, wrongSnapshot } from './pieces.ts';

/** One in this many items is a boundary item. */
const MEAN_ITEMS = 256;
/** A partition also ends at this size, because a client could choose items of which none is a boundary item. */
const MAX_ITEMS = 4096;
/**
 * The sizes of a piece. Each row counts as at least `rowBytes`, because small rows cost more time than their size shows.
 * - A row of `minBytes` or more is a piece of its own.
 * - Other pieces have `minBytes` unless their partition ends, on average `meanBytes` more, and at most about `maxBytes`.
 */
const PIECE = { minBytes: 16 * 1024, meanBytes: 16 * 1024, maxBytes: 64 * 1024, rowBytes: 96 };
/** Whether a row ends its piece depends on this many of its first bytes, in which rows have their identity. */
const HASHED_ROW_BYTES = 32;

/** Whether an item ends its partition. `hash` must depend only on what identifies the item, such as its name. */
export const isBoundary = (hash: number): boolean => (mixWord(0, hash) >>> 8) % MEAN_ITEMS === 0;

/** What an item must have for this file, and what only this file uses. Begin with null, 0 and 0. */
export interface Member {
  /** Null while the item is in no table. */
  partition: Partition | null;
  /** The position of the item in its partition. */
  slot: number;
  /** How often the table had been frozen when the item was added or last changed. */
  freezes: number;
}

/** How the items of one table appear in a snapshot. */
export interface RowFormat<Item, Row> {
  /** The name of the table for an error message, such as "the timers". */
  readonly name: string;
  /** True if an item never changes, but is only added and removed. */
  readonly isImmutable?: boolean;
  /** Returns the rows of the item as it is now. They are read later, once, and must not show any later change. */
  rowsOf(item: Item): Iterable<Row>;
  write(writer: ByteWriter, row: Row): void;
  read(reader: ByteReader): Row;
  /** Returns the row's term in the table's running checksum. */
  checksumOf(row: Row): number;
  /** Compares a row with its decoded form. By default, both are compared as plain data. */
  isSame?(row: Row, decoded: Row): boolean;
  /** If this is given, each piece begins with its result as a `u32`. */
  countOf?(rows: number): number;
}

export class Partition {
  /** A removed item leaves a null, until there are many. While `frozen` is set, the array must not be changed. */
  items: (Member | null)[] = [];
  count = 0;
  /** Whether the partition has ended. Only the last partition can be open. */
  isClosed = false;
  /** Null if the partition has changed since the table was last frozen. */
  frozen: FrozenPartition | null = null;
  previous: Partition | null = null;
  next: Partition | null = null;
}

/** A partition as it was at one moment. It serves every snapshot until the partition changes. */
interface FrozenPartition {
  readonly items: readonly (Member | null)[];
  /** Null until a snapshot has encoded and checked the partition. */
  pieces: readonly CheckedPiece[] | null;
}

interface CheckedPiece extends FrozenPiece {
  /** The sum of the checksums of the piece's rows. */
  readonly checksum: number;
}

interface Encoded {
  readonly bytes: Uint8Array;
  readonly checksum: number;
}

/** A frozen state of the table that has not ended yet. */
interface Freeze<Row> {
  /** How often the table had been frozen before. */
  readonly number: number;
  /** The rows that items had at that moment, for the items that have changed since. */
  readonly copies: Map<Member, Iterable<Row>>;
  /** The piece that was yielded last, and the function that returns its bytes. */
  offer: { readonly piece: FrozenPiece; readonly bytes: () => Uint8Array } | null;
}

export class Partitions<Item extends Member, Row> {
  readonly #format: RowFormat<Item, Row>;
  #last: Partition | null = null;
  #freezes = 0;
  /** There are two if the state machine's `snapshot` method is called while the worker has frozen the state. */
  #open: readonly Freeze<Row>[] = [];

  constructor(format: RowFormat<Item, Row>) {
    this.#format = format;
  }

  /** Adds an item after all others. If `endsPartition` is true, it is a boundary item (see `isBoundary`). */
  add(item: Item, endsPartition: boolean): void {
    const partition = this.#last === null || this.#last.isClosed ? this.#addPartition() : this.#last;
    thaw(partition);
    push(partition, item);
    item.freezes = this.#freezes;
    partition.isClosed = endsPartition || partition.count >= MAX_ITEMS;
  }

  /** Must be called before each change of anything that the item's rows contain. */
  changing(item: Item): void {
    if (item.freezes !== this.#freezes) this.#copyOnWrite(item);
  }

  /** Removes an item. Call this before any change that belongs to the removal. */
  remove(item: Item): void {
    this.changing(item);
    const { partition, slot } = item;
    assert(partition !== null, 'only an item of the table is removed');
    thaw(partition);
    item.partition = null;
    partition.items[slot] = null;
    if (--partition.count === 0) this.#unlink(partition);
    else if (partition.isClosed && slot === partition.items.length - 1) this.#joinWithNext(partition);
    else if (partition.items.length > 2 * partition.count + MEAN_ITEMS / 8) refill(partition, partition.items);
  }

  /** Freezes the items. `checksum` is the table's running checksum: the sum of `checksumOf` over all rows. */
  freeze(checksum: number): FrozenState {
    const partitions: FrozenPartition[] = [];
    for (let partition = this.#last; partition !== null; partition = partition.previous) {
      partition.frozen ??= { items: partition.items, pieces: null };
      partitions.push(partition.frozen);
    }
    const freeze: Freeze<Row> = { number: this.#freezes++, copies: new Map(), offer: null };
    this.#open = [...this.#open, freeze];
    return {
      pieces: () => this.#pieces(freeze, partitions.reverse(), checksum),
      release: () => this.#release(freeze),
    };
  }

  #copyOnWrite(item: Item): void {
    if (item.partition === null) return;
    thaw(item.partition);
    if (this.#format.isImmutable !== true)
      for (const { number, copies } of this.#open)
        if (item.freezes <= number) copies.set(item, this.#format.rowsOf(item));
    item.freezes = this.#freezes;
  }

  #release(freeze: Freeze<Row>): void {
    this.#open = this.#open.filter((other) => other !== freeze);
    freeze.copies.clear();
    freeze.offer = null;
  }

  *#pieces(freeze: Freeze<Row>, partitions: readonly FrozenPartition[], expected: number): Generator<FrozenPiece> {
    const writer = new ByteWriter(1024);
    let checksum = 0;
    for (const partition of partitions) {
      const known = partition.pieces;
      const encoder = this.#encode(freeze, partition, writer);
      const pieces: CheckedPiece[] = [];
      for (const piece of known === null ? this.#offerNew(freeze, encoder) : this.#offerKnown(freeze, encoder, known)) {
        checksum = (checksum + piece.checksum) | 0;
        pieces.push(piece);
        yield piece;
      }
      partition.pieces = pieces;
    }
    this.#release(freeze);
    if (checksum === expected) return;
    for (const partition of partitions) partition.pieces = null; // any of the pieces may be the wrong one
    throw wrongSnapshot(this.#format.name);
  }

  *#offerNew(freeze: Freeze<Row>, encoder: Iterable<Encoded>): Generator<CheckedPiece, void> {
    for (const { bytes, checksum } of encoder) {
      const piece = this.#newPiece(checksum);
      freeze.offer = { piece, bytes: () => bytes };
      yield piece;
    }
  }

  /** Yields the pieces of an unchanged partition. They are encoded again only if the worker asks for their bytes. */
  *#offerKnown(freeze: Freeze<Row>, encoder: Iterator<Encoded, undefined>, pieces: readonly CheckedPiece[]) {
    let encoded: Encoded | undefined;
    let count = 0;
    for (const [position, piece] of pieces.entries()) {
      const bytes = (): Uint8Array => {
        for (; count <= position; count++) encoded = encoder.next().value;
        if (encoded === undefined || encoded.checksum !== piece.checksum) throw wrongSnapshot(this.#format.name);
        return encoded.bytes;
      };
      freeze.offer = { piece, bytes };
      yield piece;
    }
  }

  /** A piece outlives its snapshot. So it holds no bytes and no rows, and gets its bytes from the open snapshot. */
  #newPiece(checksum: number): CheckedPiece {
    const piece: CheckedPiece = {
      checksum,
      bytes: () => {
        const offer = this.#open.find(({ offer }) => offer?.piece === piece)?.offer;
        assert(offer != null, 'the bytes of a piece are read before the next step');
        return offer.bytes();
      },
    };
    return piece;
  }

  /** Yields the checked pieces of a partition. The bytes of a piece are valid until the next step. */
  *#encode({ copies }: Freeze<Row>, { items }: FrozenPartition, writer: ByteWriter): Generator<Encoded, undefined> {
    const format = this.#format;
    let rows: Row[] = [];
    let weight = 0;
    const begin = (): void => {
      rows = [];
      weight = 0;
      writer.truncate(0);
      if (format.countOf !== undefined) writer.u32(0);
    };
    begin();
    for (const item of items) {
      if (item === null) continue;
      for (const row of copies.get(item) ?? format.rowsOf(item as Item)) {
        let start = writer.length;
        format.write(writer, row);
        if (writer.length - start >= PIECE.minBytes && rows.length > 0) {
          writer.truncate(start);
          yield this.#checked(writer, rows);
          begin();
          start = writer.length;
          format.write(writer, row);
        }
        rows.push(row);
        const rowWeight = Math.max(PIECE.rowBytes, writer.length - start);
        weight += rowWeight;
        if (weight < PIECE.minBytes) continue;
        if (weight < PIECE.maxBytes && hashOfRow(writer.written(), start) % PIECE.meanBytes >= rowWeight) continue;
        yield this.#checked(writer, rows);
        begin();
      }
      copies.delete(item);
    }
    if (rows.length > 0) yield this.#checked(writer, rows);
  }

  /** Completes the piece in `writer`, and throws unless it decodes to `rows`. */
  #checked(writer: ByteWriter, rows: readonly Row[]): Encoded {
    const format = this.#format;
    const { isSame = isSameData } = format;
    if (format.countOf !== undefined) writer.patchU32(0, format.countOf(rows.length));
    const bytes = writer.written();
    const reader = new ByteReader(bytes, format.countOf === undefined ? 0 : 4);
    let checksum = 0;
    for (const row of rows) {
      if (!isSame(row, format.read(reader))) throw wrongSnapshot(format.name);
      checksum = (checksum + format.checksumOf(row)) | 0;
    }
    if (!reader.isAtEnd) throw wrongSnapshot(format.name);
    return { bytes, checksum };
  }

  #addPartition(): Partition {
    const partition = new Partition();
    partition.previous = this.#last;
    if (this.#last !== null) this.#last.next = partition;
    this.#last = partition;
    return partition;
  }

  #unlink({ previous, next }: Partition): void {
    if (previous !== null) previous.next = next;
    if (next !== null) next.previous = previous;
    else this.#last = previous;
  }

  /** Called when a partition has lost its boundary item. */
  #joinWithNext(partition: Partition): void {
    const { next } = partition;
    if (next !== null && partition.count + next.count > MAX_ITEMS) return;
    refill(partition, partition.items.concat(next?.items ?? []));
    partition.isClosed = next?.isClosed ?? false;
    if (next !== null) this.#unlink(next);
  }
}

/** Prepares a partition for a change. Its frozen form keeps the old list of items. */
function thaw(partition: Partition): void {
  if (partition.frozen === null) return;
  partition.frozen = null;
  partition.items = partition.items.slice();
}

function push(partition: Partition, item: Member): void {
  item.partition = partition;
  item.slot = partition.items.push(item) - 1;
  partition.count++;
}

/** Gives a partition a new list of `items`, without the nulls. */
function refill(partition: Partition, items: readonly (Member | null)[]): void {
  partition.items = [];
  partition.count = 0;
  for (const item of items) if (item !== null) push(partition, item);
}

/** Hashes the beginning of the row that lies in `bytes` from `start` on. */
function hashOfRow(bytes: Uint8Array, start: number): number {
  const end = Math.min(bytes.length, start + HASHED_ROW_BYTES);
  let hash = 0;
  for (let at = start; at < end; at++) hash = mixWord(hash, bytes[at]!);
  return hash >>> 0;
}
