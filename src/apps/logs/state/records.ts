/**
 * The records of one named log, as the state machine holds them. The log is a list of extents, followed by a tail.
 * An extent is a run of records in one data blob. The tail holds the newest records in memory. One `Ledger`, shared by
 * all logs, counts the bytes in memory and in data blobs.
 *
 * Out-of-line records are in a data blob from the start, so they are appended as extents. To keep the order, the tail
 * is first turned into "in-memory extents", which have no data blob until they are flushed.
 *
 * The state machine cannot read a data blob, so it cannot split an extent. In two cases, an extent therefore contains
 * records that are not part of the log, until the leader rewrites the extent:
 *
 * - After a trim, the first extent may begin with dropped records. `firstIndex` hides them.
 * - A fork is a log that starts with the records of an original log, and shares the original's extents. The last shared
 *   extent may have a "foreign end": records that the original got after the fork point. The fork hides that end by
 *   using each extent only up to the index at which its next extent, or its tail, begins.
 */
import { ownedBy } from '../../../node/machine/freezing/checksum.ts';
import { MAX_RUN_BYTES, type OutOfLineRecords } from '../format/out-of-line.ts';
import { countOf, joined, RECORD_HEADER_BYTES, recordTime } from '../format/records.ts';
import { type Cut, type Extent, IN_MEMORY, KEEP_ALL, type Retention } from '../format/tiers.ts';
import { hashOfSpan, misplacedRow, type RowOf } from './snapshot/rows.ts';
import { Extents } from './tiers/extents.ts';
import type { Ledger } from './tiers/ledger.ts';
import { Tail } from './tiers/tail.ts';

const ALL = Number.POSITIVE_INFINITY;

export class Records {
  /** Other classes may read `extents` and `tail`, but must not change them. */
  readonly extents: Extents;
  readonly tail = new Tail();
  readonly #ledger: Ledger;
  readonly #logId: number;
  #firstIndex = 1;
  #retention = KEEP_ALL;
  /** The sum of hashes that this object has last entered into `checksumOfLogs` of the ledger. */
  #counted = 0;

  constructor(ledger: Ledger, logId = 0) {
    this.#ledger = ledger;
    this.#logId = logId;
    this.extents = new Extents(ledger);
    this.#recount();
  }

  get retention(): Retention {
    return this.#retention;
  }

  setRetention(retention: Retention): void {
    this.#retention = retention;
    this.#recount();
  }

  /** Makes a new, empty log begin at `firstIndex`. */
  beginAt(firstIndex: number): void {
    this.#firstIndex = firstIndex;
    this.tail.restore(firstIndex, []);
    this.#recount();
  }

  /** Index of the oldest record; if there is none, the index that the next one gets. */
  get firstIndex(): number {
    return this.#firstIndex;
  }

  get nextIndex(): number {
    return this.tail.nextIndex;
  }

  /** Size of all records with their headers. Includes the hidden records of extents that are not yet rewritten. */
  get byteLength(): number {
    return this.extents.byteLength + this.tail.byteLength;
  }

  append(record: Uint8Array, timestampMillis: number): void {
    const before = this.tail.checksum;
    this.tail.append(record, timestampMillis);
    this.#count(this.tail.checksum - before);
    this.#ledger.tailBytes += RECORD_HEADER_BYTES + record.length;
  }

  /**
   * Appends records that lie in the out-of-line value of the command that is being applied. These records are already
   * in a data blob, so they become extents at once and never enter the tail. Records that directly follow the last extent
   * lengthen it, unless their time would be lost: it must be the extent's time, or stand in the value itself.
   */
  appendOutOfLine({ offset, runs }: OutOfLineRecords, oldestMillis: number): void {
    const { dataBlob, offset: start, isTimed = false } = this.#ledger.outOfLineValue!;
    const { extents, tail } = this;
    let firstIndex = tail.nextIndex;
    let at = start + offset;
    if (tail.firstIndex < firstIndex) this.#sealTail();
    for (const { count, bytes } of runs) {
      const { last } = extents;
      const goesOn =
        last?.dataBlob === dataBlob && last.offset + last.bytes === at && last.firstIndex + last.count === firstIndex;
      if (goesOn && (isTimed || last.oldestMillis === oldestMillis) && last.bytes + bytes <= MAX_RUN_BYTES) {
        extents.grow(last, count, bytes);
        this.#ledger.seams.note(dataBlob, at, firstIndex, oldestMillis);
      } else extents.push({ dataBlob, offset: at, firstIndex, count, bytes, oldestMillis });
      firstIndex += count;
      at += bytes;
    }
    tail.restore(firstIndex, []);
    this.#recount();
  }

  /**
   * Turns the tail into in-memory extents. Extents always come before the tail, so the tail must be empty before an
   * extent of out-of-line records is added.
   *
   * All workers must get the same extents, but their tails may be split into buffers differently. So this method
   * ignores the buffers, and chooses the boundaries of the extents by the sizes of the records alone.
   */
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

  /** Drops the records up to and including `index`. */
  truncatePrefix(index: number): void {
    const first = Math.min(index + 1, this.nextIndex);
    if (first <= this.#firstIndex) return;
    this.#firstIndex = first;
    this.extents.replace(0, this.positionOf(first), []);
    this.#dropTail(first);
    this.#recount();
  }

  /** Returns the lowest position behind which the records up to `index` take about `maxBytes`, in whole extents. */
  positionWithin(index: number, maxBytes: number): number {
    const { extents, tail } = this;
    if (index < this.#firstIndex) return this.#firstIndex - 1;
    let left = maxBytes;
    for (const { length } of tail.read(tail.firstIndex, Math.max(0, index + 1 - tail.firstIndex), ALL)) left -= length;
    if (left <= 0) return Math.min(index, tail.indexAfter(-left)) - 1;
    let position = Math.min(this.positionOf(index) + 1, extents.length);
    while (position > 0 && left > 0) left -= extents.bytesAt(--position);
    return Math.max(this.#firstIndex, position === 0 ? 0 : extents.at(position).firstIndex) - 1;
  }

  /** Must be called when the log is deleted, so that its data blobs are released. */
  deleted(): void {
    this.truncatePrefix(this.nextIndex);
    this.#count(-this.#counted);
  }

  /**
   * Creates the `Records` of a fork, which starts with this log's records before `nextIndex`. The fork shares the
   * extents and gets a copy of the tail. It does not inherit `retention`.
   */
  fork(nextIndex: number, logId = 0): Records {
    const fork = new Records(this.#ledger, logId);
    const end = Math.min(nextIndex, this.nextIndex);
    const tailIndex = Math.min(end, this.tail.firstIndex);
    fork.#firstIndex = Math.min(end, this.#firstIndex);
    if (fork.#firstIndex < end)
      fork.extents.replace(0, 0, this.extents.slice(0, this.extents.countBelow('firstIndex', end)));
    fork.tail.restore(tailIndex, end > tailIndex ? this.tail.read(tailIndex, end - tailIndex, ALL) : []);
    this.#ledger.tailBytes += fork.tail.byteLength;
    fork.#recount();
    return fork;
  }

  /** Returns the position of the extent that holds the record `index`, or `extents.length` if it is in the tail. */
  positionOf(index: number): number {
    if (index >= this.tail.firstIndex) return this.extents.length;
    return Math.max(0, this.extents.countBelow('firstIndex', index + 1) - 1);
  }

  /** Whether the extent at `position` has a foreign end: records that the original log got after the fork point. */
  hasForeignEnd(position: number): boolean {
    const { firstIndex, count } = this.extents.at(position);
    return firstIndex + count !== this.#endOf(position);
  }

  /**
   * Returns the extent at `position`, with a `count` that excludes any foreign end. Its `bytes` still includes that
   * end.
   */
  ownPartOf(position: number): Extent {
    const extent = this.extents.at(position);
    const count = this.#endOf(position) - extent.firstIndex;
    return count === extent.count ? extent : { ...extent, count };
  }

  #endOf(position: number): number {
    return position + 1 < this.extents.length ? this.extents.at(position + 1).firstIndex : this.tail.firstIndex;
  }

  /**
   * Returns the index at which to start looking for the first record whose time is `timestampMillis` or later. The
   * index is exact if the tail begins with an older record. Otherwise it may be only a lower bound.
   */
  indexSince(timestampMillis: number): number {
    if (this.tail.oldestMillis < timestampMillis) return this.tail.indexSince(timestampMillis);
    const earlier = this.extents.countBelow('oldestMillis', timestampMillis);
    return earlier === 0 ? this.#firstIndex : Math.max(this.#firstIndex, this.extents.at(earlier - 1).firstIndex);
  }

  /**
   * Called when a flush or a compaction has copied records to a data blob. `extent` describes the copy, which replaces
   * either the start of the tail, or one or more whole extents. The copy may begin with records that have been trimmed
   * since it was made.
   *
   * Returns false, and changes nothing, if the indexes, size or time of `extent` do not match the records of this log.
   */
  place(extent: Extent): boolean {
    const end = extent.firstIndex + extent.count;
    if (extent.count === 0 || end <= this.#firstIndex || end > this.nextIndex) return false;
    if (extent.bytes < extent.count * RECORD_HEADER_BYTES) return false;
    const isPlaced = end > this.tail.firstIndex ? this.#placeTail(extent, end) : this.#placeExtents(extent, end);
    this.#recount();
    return isPlaced;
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
    return true;
  }

  /**
   * Whether `extent` may replace `held`. Both must describe the same records, but `extent` may begin with additional
   * records that the log has already trimmed.
   *
   * @param extent the new copy of the records. The caller has checked that `extent` and `held` end at the same index.
   * @param held the first index, size and oldest time of the old copy.
   * @param isSizeKnown false if `held.bytes` is only a lower bound.
   */
  #covers(extent: Extent, held: Pick<Extent, 'firstIndex' | 'bytes' | 'oldestMillis'>, isSizeKnown = true): boolean {
    if (extent.firstIndex < held.firstIndex)
      return (
        held.firstIndex <= this.#firstIndex && extent.bytes > held.bytes && extent.oldestMillis <= held.oldestMillis
      );
    if (extent.firstIndex > held.firstIndex || extent.oldestMillis !== held.oldestMillis) return false;
    return isSizeKnown ? extent.bytes === held.bytes : extent.bytes > held.bytes;
  }

  /**
   * Drops the records before `firstIndex`, and also removes them from the front of the first extent, so that they no
   * longer count as used space.
   *
   * This needs the byte position of the record `firstIndex`, which the leader has found by reading the extent: the
   * record begins `skip` bytes into it. `dataBlob` and `offset` identify the extent that was read. If the log now has
   * a different first extent, the records are dropped but no extent is shortened.
   */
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
    this.#recount();
  }

  /** Fills a new object from the rows of its log, one after the other. Throws if a row is damaged. */
  restore(row: RowOf<'log' | 'extent' | 'run'>): void {
    const { extents, tail } = this;
    if (row.kind === 'log') {
      this.#firstIndex = row.firstIndex;
      this.#retention = row.retention;
      tail.restore(row.tailIndex, []);
    } else if (row.kind === 'run') {
      if (row.firstIndex !== tail.nextIndex) throw misplacedRow();
      tail.appendRun(row.records);
      this.#ledger.tailBytes += row.records.length;
    } else if (row.extent.dataBlob === IN_MEMORY) extents.replace(extents.length, extents.length, [row.extent]);
    else extents.push(row.extent);
    this.#recount();
  }

  /** Brings the running checksum of all logs up to date. Each method that changes this object must end with it. */
  #recount(): void {
    const { extents, tail } = this;
    const ofSpan = hashOfSpan(this.#firstIndex, tail.firstIndex, this.#retention);
    this.#count(ofSpan + extents.checksum + tail.checksum - this.#counted);
  }

  #count(change: number): void {
    this.#counted = (this.#counted + change) | 0;
    this.#ledger.checksumOfLogs.add(ownedBy(this.#logId, change));
  }

  #dropTail(firstIndex: number): void {
    const before = this.tail.byteLength;
    this.tail.truncatePrefix(firstIndex - 1);
    this.#ledger.tailBytes -= before - this.tail.byteLength;
  }
}
