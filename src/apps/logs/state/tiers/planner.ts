/**
 * Finds work for the leader's flusher, which moves the records of named logs from memory to data blobs. There they form
 * extents. An extent is a run of one log's records in one data blob. The flusher asks for one of two kinds of plan:
 *
 * - A flush plan lists in-memory records to write to a data blob.
 * - A compaction plan lists records to trim, small extents to merge, and extents to move out of victims. A victim is a
 *   data blob that the flusher wants to empty.
 *
 * Planning is a query of the state machine, and no commands are applied while a query runs. So each plan covers a
 * bounded amount of work, and says where the next plan should continue.
 *
 * A fork is a log that begins with the records of another log, and shares that log's extents. A shared extent may go on
 * past the fork point. The records past that point are not the fork's, and are called the extent's "foreign end".
 */
import { keepShape } from '../../../../base/keep-shape.ts';
import { recordsOf } from '../../format/flushed-page.ts';
import { SMALL_EXTENT_BYTES } from '../../format/out-of-line.ts';
import { emptyPlan, MAX_PLANNED, type Plan, type PlanQuery, SWEEP_START, type Trim } from '../../format/plans.ts';
import { countOf, joined, recordTime } from '../../format/records.ts';
import { type Extent, IN_MEMORY, type LogIdentity } from '../../format/tiers.ts';
import type { Records } from '../records.ts';
import { heldIndexOf, type Logs } from './apply.ts';
import { Ledger } from './ledger.ts';

/** Maximum number of logs and extents that one query visits. */
const MAX_VISITS = 10_000;
/**
 * The upper limit for `query.enoughBytes`. A plan is full once it has that many bytes to copy or to read. The plan's
 * last item can go beyond the limit, but the whole plan stays below 4 MiB.
 */
const MAX_ENOUGH_BYTES = 1024 * 1024;
const MAX_EXTENT_BYTES = 1024 * 1024;
/**
 * Consecutive small extents are merged in any of three cases:
 *
 * - There are at least MIN_MERGED of them, and together they are at least GROWTH times as large as the first.
 * - There are MAX_MERGED of them.
 * - Together they have at least half of `query.extentBytes`, the size that a new extent should have.
 */
const MIN_MERGED = 8;
const MAX_MERGED = 256;
const GROWTH = 4;
/**
 * Compaction normally avoids rewriting out-of-line values: it does not merge their extents of SMALL_EXTENT_BYTES or
 * more. But each extent takes 48 bytes of memory. So this rule ends once all logs together have MAX_EXTENTS extents.
 */
const MAX_EXTENTS = 2 ** 20;

export const plan = (logs: Logs, query: PlanQuery): Plan => new Planner(query, logs).sweep(logs);

class Planner {
  readonly #query: PlanQuery;
  readonly #ledger: Ledger;
  /** True while retention is suspended after a restore. No trims are planned then. */
  readonly #isHeld: boolean;
  readonly #extentBytes: number;
  readonly #victims: ReadonlySet<number>;
  readonly #plan = emptyPlan();
  #bytes = 0;
  #planned = 0;
  #visits = 0;

  constructor(query: PlanQuery, { ledger, isHeld }: Pick<Logs, 'ledger' | 'isHeld'>) {
    this.#isHeld = isHeld;
    this.#ledger = ledger;
    this.#query = query;
    this.#extentBytes = Math.max(1, Math.min(query.extentBytes, MAX_EXTENT_BYTES));
    this.#victims = new Set(query.victims);
  }

  get #isFull(): boolean {
    const enough = Math.min(this.#query.enoughBytes, MAX_ENOUGH_BYTES);
    return this.#bytes >= enough || this.#planned >= MAX_PLANNED || this.#visits >= MAX_VISITS;
  }

  sweep(logs: Logs): Plan {
    const { from, isFlush } = this.#query;
    for (const log of logs.namesFrom(from.log)) {
      if (this.#isFull) return { ...this.#plan, next: { log, index: 0 } };
      this.#visits++;
      const { id, records } = logs.at(log);
      const start = log === from.log ? from.index : 0;
      const trimmedTo = isFlush || start > 0 || this.#isHeld ? null : this.#trim(logs, log);
      const index = isFlush
        ? this.#flush({ log, id }, records, start)
        : this.#compact({ log, id }, records, trimmedTo ?? start);
      if (index !== null) return { ...this.#plan, next: { log, index } };
    }
    return this.#plan;
  }

  /**
   * Plans to flush a log's in-memory records from the index `start` on. Most are in the log's tail. Older ones may be
   * in extents that have no data blob yet (`IN_MEMORY`), and those are planned first.
   * @returns The index at which the next plan must continue, or null if the log is done.
   */
  #flush(identity: LogIdentity, records: Records, start: number): number | null {
    const { extents, tail } = records;
    for (const firstIndex of extents.inMemory) {
      if (firstIndex < start) continue;
      if (this.#isFull) return firstIndex;
      const extent = records.ownPartOf(records.positionOf(firstIndex));
      this.#flushRun(identity, firstIndex, [recordsOf(extent, extent.records!)]);
    }
    for (let firstIndex = Math.max(start, tail.firstIndex); firstIndex < tail.nextIndex; ) {
      if (this.#isFull) return firstIndex;
      firstIndex += this.#flushRun(identity, firstIndex, [
        ...tail.read(firstIndex, Number.POSITIVE_INFINITY, this.#extentBytes),
      ]);
    }
    return null;
  }

  /** Plans to flush the consecutive records in `parts` as one extent, and returns their number. */
  #flushRun({ log, id }: LogIdentity, firstIndex: number, parts: readonly Uint8Array[]): number {
    let count = 0;
    let bytes = 0;
    for (const part of parts) {
      count += countOf(part);
      bytes += part.length;
    }
    const move = { log, id, firstIndex, count, bytes, oldestMillis: recordTime(parts[0]!, 0) };
    this.#plan.flushes.push({ move, content: joined(parts) });
    this.#count(bytes);
    return count;
  }

  /**
   * Plans to drop what a log's retention and its last trim want gone, as far as the readers allow. Returns the index of
   * the first record that is sure to stay, or null if there is nothing to drop.
   */
  #trim(logs: Logs, log: string): number | null {
    const { id, records, dropsUnread } = logs.at(log);
    const trimIndex = logs.unheldTrimIndexOf(log);
    const byRetention = excessOf(records, this.#query.nowMillis);
    const isByTrim = trimIndex >= byRetention.firstIndex;
    const wanted = isByTrim ? exactly(trimIndex + 1, byRetention.beforeMillis) : byRetention;
    const wantedIndex = wanted.firstIndex + Number(dropsFirstRecord(records, wanted));
    // A retention that drops unread records asks no reader. Nor do most logs, because they have nothing to drop.
    const asksReaders = (isByTrim || !dropsUnread) && trimOf({ log, id }, records, wanted) !== null;
    const reader = asksReaders ? logs.slowestReaderOf(log) : null;
    const heldIndex = heldIndexOf(records, reader);
    const waitsForReader = reader !== null && heldIndex < wantedIndex;
    let allowed = dropsUnread ? wanted : { ...wanted, heldIndex };
    if (waitsForReader) {
      // The trim waits for the reader, but a retention that drops unread records may still go beyond it.
      allowed = dropsUnread && byRetention.firstIndex >= heldIndex ? byRetention : exactly(heldIndex, 0);
      this.#plan.held.push({ log, id, wantedIndex, reader });
      this.#count(0);
    }
    // A record that is held waits for its reader, and not for a time.
    if (!waitsForReader || dropsUnread) this.#plan.dueMillis = Math.min(this.#plan.dueMillis, dueMillisOf(records));
    const trim = trimOf({ log, id }, records, allowed);
    if (trim === null) return null;
    this.#plan.trims.push(trim);
    this.#count(trim.extent?.bytes ?? 0);
    return trim.firstIndex;
  }

  /** Plans a log's compactions from `start` on. Returns the index to continue at, or null if the log is done. */
  #compact(identity: LogIdentity, records: Records, start: number): number | null {
    for (let position = records.positionOf(start); position < records.extents.length; ) {
      if (this.#isFull) return records.extents.at(position).firstIndex;
      const extents = this.#compactionAt(records, position);
      if (extents.length > 0) this.#plan.compactions.push({ extents, ...identity });
      for (const { bytes } of extents) this.#count(bytes);
      position += Math.max(1, extents.length);
      this.#visits++;
    }
    return null;
  }

  /**
   * Returns the extents from `position` on that should be rewritten as one extent. Returns an empty array if the extent
   * at `position` should stay as it is. This is size-tiered compaction: each merge multiplies an extent's size, so a
   * byte is copied only a few times.
   */
  #compactionAt(records: Records, position: number): Extent[] {
    if (records.extents.dataBlobAt(position) === IN_MEMORY) return [];
    const full = this.#extentBytes / 2;
    // An extent at the end of a log may still grow while its data blob is open. A copy of it would be refused.
    const mayGrow = this.#ledger.isOpenForValues(records.extents.dataBlobAt(records.extents.length - 1));
    const last = Math.min(records.extents.length - Number(mayGrow), position + MAX_MERGED);
    let end = position;
    let sum = 0;
    for (
      ;
      end < last && sum < full && this.#mayMerge(records.extents.dataBlobAt(end), records.extents.bytesAt(end));
      end++
    )
      sum += records.extents.bytesAt(end);
    const isMany = end - position >= MIN_MERGED && sum >= GROWTH * records.extents.bytesAt(position);
    if (isMany || sum >= full || end - position === MAX_MERGED)
      return Array.from({ length: end - position }, (_, at) => records.ownPartOf(position + at));
    // There is nothing to merge. Rewrite the extent alone to move it out of a victim, or to cut off its foreign end.
    const isDue = this.#victims.has(records.extents.at(position).dataBlob) || records.hasForeignEnd(position);
    return isDue ? [records.ownPartOf(position)] : [];
  }

  #mayMerge(dataBlob: number, bytes: number): boolean {
    if (dataBlob === IN_MEMORY || bytes >= this.#extentBytes / 2) return false;
    return (
      bytes < SMALL_EXTENT_BYTES ||
      !this.#ledger.hasOutOfLineValues(dataBlob) ||
      this.#ledger.extents >= MAX_EXTENTS ||
      this.#victims.has(dataBlob)
    );
  }

  #count(bytes: number): void {
    this.#bytes += bytes;
    this.#planned++;
  }
}

// Keep one instance alive, so that V8 does not discard the class's optimized code between queries.
keepShape(
  new Planner(
    {
      isFlush: true,
      victims: [],
      extentBytes: 1,
      from: SWEEP_START,
      enoughBytes: 0,
      nowMillis: 0,
    },
    { ledger: new Ledger(), isHeld: false },
  ),
);

/** The records to drop from the start of a log. ../../format/plans.ts explains the fields. */
type Excess = Pick<Trim, 'firstIndex' | 'beforeMillis' | 'excessBytes' | 'heldIndex'>;

const exactly = (firstIndex: number, beforeMillis: number): Excess => ({
  firstIndex,
  beforeMillis,
  excessBytes: 0,
  heldIndex: Number.MAX_SAFE_INTEGER,
});

/** Returns the records that exceed the log's maximum age or size. */
function excessOf(records: Records, nowMillis: number): Excess {
  const beforeMillis = Math.max(0, nowMillis - (records.retention.maxAgeMillis ?? nowMillis));
  const size = boundaryBySize(records);
  const firstIndex = Math.max(records.firstIndex, size.index, beforeMillis > 0 ? records.indexSince(beforeMillis) : 0);
  const cutsBySize = extentAt(records, firstIndex)?.firstIndex === size.index && size.index < records.nextIndex - 1;
  return { ...exactly(firstIndex, beforeMillis), excessBytes: cutsBySize ? size.excessBytes : 0 };
}

/** Returns the extent that has the record `index`, or null if the record is not in an extent. */
function extentAt(records: Records, index: number): Extent | null {
  const position = records.positionOf(index);
  return position < records.extents.length ? records.ownPartOf(position) : null;
}

/** Whether it is known, without reading its extent, that the record `firstIndex` must go too. */
function dropsFirstRecord(records: Records, { firstIndex, beforeMillis, excessBytes }: Excess): boolean {
  const found = extentAt(records, firstIndex);
  return found?.firstIndex === firstIndex && (found.oldestMillis < beforeMillis || excessBytes > 0);
}

/**
 * Returns the work that drops `excess`, or null if there is none. The work also drops the records that were already
 * trimmed, but still take space in the log's first extent.
 */
function trimOf(identity: LogIdentity, records: Records, excess: Excess): Trim | null {
  const found = extentAt(records, excess.firstIndex);
  const mustRead = found !== null && (found.firstIndex < excess.firstIndex || dropsFirstRecord(records, excess));
  if (!mustRead && excess.firstIndex === records.firstIndex) return null;
  const { retention, nextIndex } = records;
  return { ...identity, ...excess, retention, extent: mustRead ? found : null, lastIndex: nextIndex - 1 };
}

/** Returns the time at which the log's oldest record exceeds the maximum age, or infinity if that will not happen. */
function dueMillisOf({ retention, extents, tail }: Records): number {
  if (retention.maxAgeMillis === undefined) return Number.POSITIVE_INFINITY;
  return (extents.length > 0 ? extents.at(0) : tail).oldestMillis + retention.maxAgeMillis + 1;
}

/**
 * Finds what a log must drop to fit into its `maxBytes`: all records before the returned `index`, and a further
 * `excessBytes` from the extent that begins at `index`.
 */
function boundaryBySize(records: Records): { readonly index: number; readonly excessBytes: number } {
  const { extents, tail } = records;
  let excessBytes = records.byteLength - (records.retention.maxBytes ?? Number.POSITIVE_INFINITY);
  if (excessBytes <= 0) return NO_EXCESS;
  // `byteLength` includes foreign ends, which must not count against a fork's limit. So drop nothing until compaction
  // has cut them off.
  for (let position = 0; position < extents.length; position++) if (records.hasForeignEnd(position)) return NO_EXCESS;
  for (let position = 0; position < extents.length; position++) {
    const { firstIndex, count, bytes } = extents.at(position);
    if (excessBytes < bytes || firstIndex + count === records.nextIndex) return { index: firstIndex, excessBytes };
    excessBytes -= bytes;
  }
  return { index: Math.min(tail.indexAfter(excessBytes), records.nextIndex - 1), excessBytes: 0 };
}

const NO_EXCESS = { index: 0, excessBytes: 0 };
