/**
 * The records of one log: extents, and then a tail in memory. The state machine cannot look into an extent. So
 * the first one may begin with records that were dropped, and one that a fork has inherited may end with records of the
 * other log, until the leader has compacted it. An extent counts up to where the next one, or the tail, begins.
 */
import type { ByteReader } from '../../../wire/byte-reader.ts';
import type { ByteWriter } from '../../../wire/byte-writer.ts';
import { type OutOfLineRecords, MAX_RUN_BYTES } from '../format/out-of-line.ts';
import { countOf, joined, RECORD_HEADER_BYTES, recordTime } from '../format/records.ts';
import { type Cut, EXTENTS, type Extent, IN_MEMORY, KEEP_ALL, RETENTION } from '../format/tiers.ts';
import { Extents } from './tiers/extents.ts';
import type { Ledger } from './tiers/ledger.ts';
import { comesFrom, Origins } from './tiers/origins.ts';
import { Tail } from './tiers/tail.ts';

const ALL = Number.POSITIVE_INFINITY;

export class Records {
  retention = KEEP_ALL;
  /** Others only read these three. */
  readonly extents: Extents;
  readonly tail = new Tail();
  origins: Origins | null = null;
  readonly #ledger: Ledger;
  #firstIndex = 1;

  constructor(ledger: Ledger) {
    this.#ledger = ledger;
    this.extents = new Extents(ledger);
  }

  /** Index of the oldest record; if there is none, the index that the next one gets. */
  get firstIndex(): number {
    return this.#firstIndex;
  }

  get nextIndex(): number {
    return this.tail.nextIndex;
  }

  /** Bytes of all records with their headers. An extent that the leader has yet to compact counts in full. */
  get byteLength(): number {
    return this.extents.byteLength + this.tail.byteLength;
  }

  append(record: Uint8Array, timestampMillis: number): void {
    const { source } = this.#ledger;
    if (source !== null && comesFrom(source, record)) {
      this.origins ??= new Origins();
      this.origins.note(this.nextIndex, record, source);
    }
    this.tail.append(record, timestampMillis);
    this.#ledger.tailBytes += RECORD_HEADER_BYTES + record.length;
  }

  /** Appends records that lie in the out-of-line value of the command that is being applied. */
  appendOutOfLine({ offset, runs }: OutOfLineRecords, oldestMillis: number): void {
    const { dataBlob, offset: start } = this.#ledger.source!.outOfLineValue!;
    const { extents, tail } = this;
    let firstIndex = tail.nextIndex;
    let at = start + offset;
    if (tail.firstIndex < firstIndex) this.#sealTail();
    for (const { count, bytes } of runs) {
      const { last, length } = extents;
      const goesOn =
        last?.dataBlob === dataBlob && last.offset + last.bytes === at && last.firstIndex + last.count === firstIndex;
      if (goesOn && last.oldestMillis === oldestMillis && last.bytes + bytes <= MAX_RUN_BYTES)
        extents.replace(length - 1, length, [{ ...last, count: last.count + count, bytes: last.bytes + bytes }]);
      else extents.push({ dataBlob, offset: at, firstIndex, count, bytes, oldestMillis });
      firstIndex += count;
      at += bytes;
    }
    tail.restore(firstIndex, []);
  }

  /** Turns the tail into extents in memory. It is cut by content alone: where its buffers end differs between workers. */
  #sealTail(): void {
    const { extents, tail } = this;
    for (let { firstIndex } = tail; firstIndex < tail.nextIndex; ) {
      const records = joined([...tail.read(firstIndex, ALL, MAX_RUN_BYTES / 4)]);
      const run = { firstIndex, count: countOf(records), bytes: records.length, oldestMillis: recordTime(records, 0) };
      extents.replace(extents.length, extents.length, [{ dataBlob: IN_MEMORY, offset: 0, ...run, records }]);
      firstIndex += run.count;
    }
    this.#ledger.tailBytes -= tail.byteLength;
    tail.truncatePrefix(tail.nextIndex);
  }

  /** Drops the records up to and including `index`. A log that is deleted must drop all, to give up its data blobs. */
  truncatePrefix(index: number): void {
    const first = Math.min(index + 1, this.nextIndex);
    if (first <= this.#firstIndex) return;
    this.#firstIndex = first;
    this.extents.replace(0, this.positionOf(first), []);
    this.#dropTail(first);
  }

  /** The records before `nextIndex` as those of a new log, which shares the extents and has no retention. */
  fork(nextIndex: number): Records {
    const fork = new Records(this.#ledger);
    const end = Math.min(nextIndex, this.nextIndex);
    const tailIndex = Math.min(end, this.tail.firstIndex);
    fork.#firstIndex = Math.min(end, this.#firstIndex);
    if (fork.#firstIndex < end)
      fork.extents.replace(0, 0, this.extents.slice(0, this.extents.countBelow('firstIndex', end)));
    fork.#fillTail(tailIndex, end > tailIndex ? this.tail.read(tailIndex, end - tailIndex, ALL) : []);
    return fork;
  }

  /** Position of the extent that has the record `index`; the number of extents if it is in the tail. */
  positionOf(index: number): number {
    if (index >= this.tail.firstIndex) return this.extents.length;
    return Math.max(0, this.extents.countBelow('firstIndex', index + 1) - 1);
  }

  /** Whether the extent at `position` ends with records of the log that this one was forked from. */
  hasForeignEnd(position: number): boolean {
    const { firstIndex, count } = this.extents.at(position);
    return firstIndex + count !== this.#endOf(position);
  }

  /** The extent at `position`, whose `count` leaves out a foreign end. Its `bytes` cannot. */
  ownPartOf(position: number): Extent {
    const extent = this.extents.at(position);
    const count = this.#endOf(position) - extent.firstIndex;
    return count === extent.count ? extent : { ...extent, count };
  }

  #endOf(position: number): number {
    return position + 1 < this.extents.length ? this.extents.at(position + 1).firstIndex : this.tail.firstIndex;
  }

  /** No record before this index has that time or a later one. Exact in the tail, else where an extent begins. */
  indexSince(timestampMillis: number): number {
    if (this.tail.oldestMillis < timestampMillis) return this.tail.indexSince(timestampMillis);
    const earlier = this.extents.countBelow('oldestMillis', timestampMillis);
    return earlier === 0 ? this.#firstIndex : Math.max(this.#firstIndex, this.extents.at(earlier - 1).firstIndex);
  }

  /**
   * Notes that records now lie in `extent`, and forgets what held them: the start of the tail, or whole extents. Returns
   * false and changes nothing unless indexes and sizes agree. Records may have been dropped since they were copied.
   */
  place(extent: Extent): boolean {
    const end = extent.firstIndex + extent.count;
    if (extent.count === 0 || end <= this.#firstIndex || end > this.nextIndex) return false;
    if (extent.bytes < extent.count * RECORD_HEADER_BYTES) return false;
    return end > this.tail.firstIndex ? this.#placeTail(extent, end) : this.#placeExtents(extent, end);
  }

  #placeTail(extent: Extent, end: number): boolean {
    const { firstIndex, oldestMillis } = this.tail;
    let bytes = 0;
    for (const { length } of this.tail.read(firstIndex, end - firstIndex, ALL)) bytes += length;
    if (!this.#covers(extent, { firstIndex, oldestMillis, bytes })) return false;
    this.extents.push(extent);
    this.#dropTail(end);
    return true;
  }

  #placeExtents(extent: Extent, end: number): boolean {
    const start = this.positionOf(extent.firstIndex);
    const last = this.positionOf(end - 1);
    if (this.#endOf(last) !== end) return false;
    let bytes = 0;
    let isSizeKnown = true;
    for (let position = start; position <= last; position++) {
      if (this.hasForeignEnd(position)) isSizeKnown = false;
      else bytes += this.extents.bytesAt(position);
    }
    if (!this.#covers(extent, { ...this.extents.at(start), bytes }, isSizeKnown)) return false;
    this.extents.replace(start, last + 1, [extent]);
    this.#forgetOrigins();
    return true;
  }

  /** Whether `extent` is what is `held`, or that after records that were dropped. Both end with the same record. */
  #covers(extent: Extent, held: Pick<Extent, 'firstIndex' | 'bytes' | 'oldestMillis'>, isSizeKnown = true): boolean {
    if (extent.firstIndex < held.firstIndex)
      return (
        held.firstIndex <= this.#firstIndex && extent.bytes > held.bytes && extent.oldestMillis <= held.oldestMillis
      );
    if (extent.firstIndex > held.firstIndex || extent.oldestMillis !== held.oldestMillis) return false;
    return isSizeKnown ? extent.bytes === held.bytes : extent.bytes > held.bytes;
  }

  /** Drops the records before `firstIndex`, and their bytes too if the first extent is the one that was read. */
  cut({ firstIndex, dataBlob, offset, skip, oldestMillis }: Cut): void {
    this.truncatePrefix(firstIndex - 1);
    if (this.extents.length === 0) return;
    const old = this.extents.at(0);
    const dropped = firstIndex - old.firstIndex;
    const count = old.count - dropped;
    const bytes = old.bytes - skip;
    if (
      dataBlob === IN_MEMORY ||
      old.dataBlob !== dataBlob ||
      old.offset !== offset ||
      dropped <= 0 ||
      oldestMillis < old.oldestMillis
    )
      return;
    if (skip < dropped * RECORD_HEADER_BYTES || bytes < count * RECORD_HEADER_BYTES) return;
    this.extents.replace(0, 1, [{ dataBlob, offset: offset + skip, firstIndex, count, bytes, oldestMillis }]);
  }

  /** Writes all but the records of the tail, which `snapshot` yields. */
  describe(writer: ByteWriter): void {
    writer.u64(this.#firstIndex);
    RETENTION.write(writer, this.retention);
    EXTENTS.write(writer, this.extents.slice());
    writer.u64(this.tail.firstIndex);
    writer.u32(this.tail.chunkCount);
  }

  snapshot(): Iterable<Uint8Array> {
    return this.tail.snapshot();
  }

  /** Fills a new object from what `describe` wrote. `next` returns the pieces of `snapshot`. Throws if they are damaged. */
  restore(reader: ByteReader, next: () => Uint8Array): void {
    this.#firstIndex = reader.u64();
    this.retention = RETENTION.read(reader);
    this.extents.replace(0, 0, EXTENTS.read(reader));
    this.#fillTail(reader.u64(), repeat(reader.u32(), next));
  }

  #fillTail(firstIndex: number, pieces: Iterable<Uint8Array>): void {
    this.tail.restore(firstIndex, pieces);
    this.#ledger.tailBytes += this.tail.byteLength;
  }

  #dropTail(firstIndex: number): void {
    const before = this.tail.byteLength;
    this.tail.truncatePrefix(firstIndex - 1);
    this.#forgetOrigins();
    this.#ledger.tailBytes -= before - this.tail.byteLength;
  }

  #forgetOrigins(): void {
    if (this.origins === null) return;
    const [firstIndex = this.tail.firstIndex] = this.extents.inMemory;
    this.origins.dropBefore(firstIndex);
    if (this.origins.isEmpty) this.origins = null;
  }
}

function* repeat<Item>(count: number, next: () => Item): Generator<Item, void> {
  for (let left = count; left > 0; left--) yield next();
}
