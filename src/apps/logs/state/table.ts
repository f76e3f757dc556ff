/**
 * The root of the named logs' replicated state: a table of all logs by name. The table applies each operation, or
 * passes it on to groups.ts, streams.ts, hidden-logs.ts or tiers/apply.ts. It also freezes the state and restores it
 * (snapshot/). Only committed entries change the state, so the state is the same on all workers.
 *
 * A typed state machine also embeds a table, and appends its events to logs in it. Such logs are "owned": clients can
 * read them, but cannot append to them.
 *
 * Restoring a cluster from an archive can lose the newest entries, the "lost history". Clients may still remember log
 * ids and fences from that history, so these numbers must not be given out again. The table therefore never gives out
 * a number below its *id base* plus the index of the entry that it is applying. A restore makes that index jump far
 * ahead, so the numbers jump too. A machine that is created again begins with the same indexes as before. But its id
 * base differs, because that is the time of the table's first change.
 */

import type { Bound } from '../../../base/alarms/bounds.ts';
import { Fullest } from '../../../base/alarms/fullest.ts';
import { newerData, olderData } from '../../../base/releases.ts';
import type { RestoreMark } from '../../../core/types.ts';
import type { BuiltInEntryContext } from '../../../node/machine/built-in-contract.ts';
import type { EntryContext } from '../../../node/machine/contract.ts';
import { ownedBy } from '../../../node/machine/freezing/checksum.ts';
import { isBoundary, type Member, Partitions } from '../../../node/machine/freezing/partitions.ts';
import { END_OF_ROWS, frozenValue, joinFrozen, readRows, snapshotOf } from '../../../node/machine/freezing/pieces.ts';
import type { FrozenState } from '../../../node/machine/frozen-state.ts';
import { MAX_DATA_BLOBS } from '../../../wire/data-blob.ts';
import { epochsBefore, type Lineage, logIdAt, NO_EPOCHS, type RecordId } from '../format/epochs.ts';
import { isGroupOperation } from '../format/groups.ts';
import { isHidden, isHiddenOperation } from '../format/hidden-logs.ts';
import { DELIVERIES_LOG } from '../format/names.ts';
import {
  type Answer,
  type Append,
  type Cursor,
  END_OF_HOLD,
  OPERATION,
  type Operation,
  STATUS,
  type TruncatePrefix,
} from '../format/operations.ts';
import { isOutOfLine, type NewRecords } from '../format/out-of-line.ts';
import type { LogsReport } from '../format/queries.ts';
import type { LogReader } from '../format/readers.ts';
import { type Due, isStreamOperation, STREAM_OPERATION } from '../format/streams.ts';
import { type Extent, KEEP_ALL, type Retention, type SetRetention, TIER_OPERATION } from '../format/tiers.ts';
import { LOGS_VERSION, OLDEST_LOGS_VERSION } from '../format/versions.ts';
import { boundOfLog, CURSORS, DATA_BLOBS, LOGS } from './bounds.ts';
import { countWhile } from './count-while.ts';
import { Groups } from './groups.ts';
import { HiddenLogs } from './hidden-logs.ts';
import { CursorIndex, type CursorOwner } from './holds.ts';
import { Lanes } from './lanes.ts';
import { Records } from './records.ts';
import {
  formatOf,
  HEAD,
  type Head,
  hashOfCursor,
  hashOfHolds,
  hashOfLog,
  hashOfSource,
  hashOfTrimming,
  misplacedRow,
  ROW,
  type Row,
  type RowOf,
  type SnapshotHold,
} from './snapshot/rows.ts';
import { MAX_DUE, Streams } from './streams.ts';
import { applyFlusherOperation } from './tiers/apply.ts';
import { Ledger } from './tiers/ledger.ts';
import type { Run } from './tiers/tail.ts';

/** A read-only view of one log. */
export interface NamedRecords extends Lineage, CursorOwner {
  readonly isClosed: boolean;
  /** Whether the log holds the events of a typed state machine, and refuses all other appends. */
  readonly isOwned: boolean;
  readonly records: Records;
  /** The last fence that `acquire` has issued for this log; 0 if it has issued none. */
  readonly fence: number;
  /** A trim has asked to drop the records up to this index, but has had to leave some to readers. 0 if none has. */
  readonly trimIndex: number;
  /** Whether retention drops records even if a reader holds them. */
  readonly dropsUnread: boolean;
  /** What the readers of the log's snapshots hold (hidden-logs.ts). */
  readonly snapshotHolds: readonly SnapshotHold[];
}

/** The fields of a log change only through `#change`, and its cursors only through the methods below it. */
interface Log extends NamedRecords, Member {
  readonly name: string;
  records: Records;
  cursors: Map<string, number>;
  sources: Map<string, string>;
}

const FORMAT = formatOf('the named logs', (log: Log) => {
  const { id, name, epochs, isClosed, isOwned, fence, records } = log;
  const { firstIndex, retention, tail } = records;
  const row = {
    kind: 'log',
    id,
    name,
    epochs,
    isClosed,
    isOwned,
    fence,
    firstIndex,
    retention,
    tailIndex: tail.firstIndex,
  } as const;
  const cursors = log.cursors.size === 0 ? NO_CURSORS : new Map(log.cursors);
  const readers: Row[] = [];
  for (const [name, source] of log.sources) readers.push({ kind: 'source', owner: id, name, source });
  const { trimIndex, dropsUnread } = log;
  if (trimIndex > 0 || dropsUnread) readers.push({ kind: 'trimming', owner: id, trimIndex, dropsUnread });
  for (const hold of log.snapshotHolds) readers.push({ kind: 'snapshotHold', owner: id, ...hold });
  return rowsOfLog(row, cursors, readers, records.extents.copy(), tail.runs());
});

function* rowsOfLog(
  log: RowOf<'log'>,
  cursors: ReadonlyMap<string, number>,
  readers: readonly Row[],
  extents: Iterable<Extent>,
  runs: readonly Run[],
): Generator<Row, void> {
  const owner = log.id;
  yield log;
  for (const [name, position] of cursors) yield { kind: 'cursor', owner, name, position };
  yield* readers;
  for (const extent of extents) yield { kind: 'extent', owner, extent };
  for (const { firstIndex, records } of runs) yield { kind: 'run', owner, firstIndex, records };
}

/** Maximum number of logs. It stays below V8's limit of 2^24 entries in a Map. */
const MAX_LOGS = 2 ** 23;
/** Maximum number of cursors in a log. It keeps the log's status small enough for one answer. */
const MAX_CURSORS = 10_000;

/** Keeps the id base, which counts microseconds, and all numbers above it within the safe integers at any time. */
const ID_BASE_PERIOD_MILLIS = 2 ** 42;

const NO_CURSORS: Map<string, number> = new Map();
const NO_SOURCES: Map<string, string> = new Map();
const NO_HOLDS: readonly SnapshotHold[] = [];
const NOTHING: NamedRecords = {
  id: 0,
  epochs: NO_EPOCHS,
  isClosed: false,
  isOwned: false,
  records: new Records(new Ledger()),
  fence: 0,
  cursors: NO_CURSORS,
  sources: NO_SOURCES,
  trimIndex: 0,
  dropsUnread: false,
  snapshotHolds: NO_HOLDS,
};

export class LogTable {
  /** The version whose rules and snapshot format this table follows (see ../format/versions.ts). */
  readonly version: number;
  readonly groups: Groups = new Groups(this);
  readonly ledger = new Ledger();
  readonly streams = new Streams({
    at: (name) => this.at(name),
    firstIndexOf: (name) => this.firstIndexOf(name),
    isHeld: () => this.#isHeld,
    isForDeadLetters: (name) => this.groups.keepLettersIn(name),
    admits: () => this.admits(1),
    admitsCopies: () => this.ledger.admitsCopies,
    append: (name, records, timestampMillis) => this.#store(this.#open(name), records, timestampMillis),
    fork: (name, source, lastIndex) => this.#fork(name, source, lastIndex + 1),
    isNeededBySnapshot: (name) => this.hidden.isNeeded(name),
    close: (name) => this.#change(this.#open(name), { isClosed: true }),
    setRetention: (name, retention) => this.#retain(name, retention, false),
    delete: (name) => this.#delete(name),
  });
  readonly hidden = new HiddenLogs({
    at: (name) => this.at(name),
    namesFrom: (name) => (this.version >= 7 ? this.namesFrom(name) : []),
    refusalOfMore: (count) => (this.admits(count) ? null : FULL),
    isPlain: (name) => {
      const { id, isOwned, isClosed } = this.at(name);
      return !isOwned && !isClosed && !this.streams.isJson(id) && !this.groups.keepLettersIn(name);
    },
    newFence: () => this.#newFence(),
    open: (name) => this.#open(name).id,
    create: (name, fence, firstIndex) => {
      const log = this.#open(name);
      log.records.beginAt(firstIndex);
      this.#change(log, { fence });
    },
    adopt: (name, source) => {
      const { retention } = this.at(name).records;
      this.#fork(name, source, this.at(source).records.nextIndex).setRetention(retention);
    },
    trim: (name, index) => void this.#trim(name, index, false, heldPositionOf(this.at(name))),
    hasHolds: () => this.version >= 8,
    setHolds: (name, holds) => this.#setHolds(this.#open(name), holds),
    close: (name) => this.#change(this.#open(name), { isClosed: true }),
    delete: (name) => this.#delete(name),
  });
  readonly #logs = new Map<string, Log>();
  readonly #partitions = new Partitions(FORMAT);
  readonly #names = new SortedNames();
  readonly #lanes = new Lanes();
  readonly #cursorIndex = new CursorIndex((name) => this.at(name));
  readonly #mostCursors: Fullest;
  /** The logs that have `snapshotHolds`. */
  readonly #withHolds = new Set<Log>();
  /**
   * The logs that the running typed state machine has declared for its events (see `declare`). They cannot be deleted.
   * Not stored in snapshots.
   */
  readonly #declared = new Set<string>();
  /**
   * The highest fence so far. All logs share this counter, so an old fence stays invalid even if its log is deleted and
   * created again.
   */
  #lastFence = 0;
  /** The highest id of a log or of an epoch (see ../format/epochs.ts) so far. */
  #lastId = 0;
  /** See the top of this file. It is 0 before the first change, and before version 7. */
  #idBase = 0;
  #isHeld = false;
  /** The logs changed since the last `takeChanged`; null if no operation was applied since. Not stored in snapshots. */
  #changed: Set<string> | null = null;

  constructor(version = LOGS_VERSION) {
    this.version = version;
    this.#mostCursors = new Fullest(MAX_CURSORS);
  }

  measureBounds(nowMillis: number): readonly Bound[] {
    return [
      { ...LOGS, used: this.#logs.size, limit: MAX_LOGS },
      { ...DATA_BLOBS, used: this.ledger.dataBlobCount, limit: MAX_DATA_BLOBS },
      boundOfLog(CURSORS, this.#mostCursors.find(), MAX_CURSORS),
      ...this.groups.measureBounds(),
      ...this.streams.measureBounds(nowMillis),
    ];
  }

  /**
   * Returns the names of the logs that have changed since the last call, separated by spaces. Returns null if no
   * operation was applied since the last call.
   */
  takeChanged(): string | null {
    const changed = this.#changed;
    this.#changed = null;
    return changed === null ? null : [...changed].join(' ');
  }

  reportOf(changed: string | null): LogsReport {
    return this.#isHeld ? { isHeld: true, changed } : changed;
  }

  /**
   * Whether a hold is in force, which suspends expiry and retention. Restoring the cluster with `--hold` begins a hold,
   * and the operation `releaseHold` ends it.
   */
  get isHeld(): boolean {
    return this.#isHeld;
  }

  /** True if the table has no log and no hold, and no operation was ever applied to it. */
  get isUnused(): boolean {
    return this.#logs.size === 0 && !this.#isHeld && this.ledger.index === 0;
  }

  get count(): number {
    return this.#logs.size;
  }

  /** The lowest id, fence or token that the entry being applied may give out. */
  get lowestNumber(): number {
    return this.#idBase + this.ledger.index;
  }

  /** Yields the readers of a log. From version 7 on, they hold it (holds.ts). */
  *readersOf(name: string): Generator<LogReader, void> {
    yield* this.groups.readersOf(name);
    yield* this.#cursorIndex.readersOf(name);
  }

  /** Returns the reader that holds the most records of a log; null if no reader holds the log. */
  slowestReaderOf(name: string): LogReader | null {
    let slowest: LogReader | null = null;
    if (this.version >= 7)
      for (const reader of this.readersOf(name))
        if (reader.position < (slowest?.position ?? Infinity)) slowest = reader;
    return slowest;
  }

  /** Returns the index of the oldest record that a log shows. Older ones may be stored for the holds on its snapshots. */
  firstIndexOf(name: string): number {
    const { records, trimIndex, snapshotHolds } = this.at(name);
    if (snapshotHolds.length === 0 || trimIndex < records.firstIndex) return records.firstIndex;
    return Math.max(records.firstIndex, Math.min(trimIndex, this.slowestReaderOf(name)?.position ?? trimIndex) + 1);
  }

  /** Returns the log's `trimIndex`, as far as the holds on its snapshots allow. */
  unheldTrimIndexOf(name: string): number {
    const log = this.at(name);
    return Math.min(log.trimIndex, heldPositionOf(log));
  }

  /** Returns the logs for which the leader must propose `expire`: those with an expired stream or hold. */
  due(timeMillis: number): Due {
    const { hasDeadlines, names } = this.streams.due(timeMillis);
    const all = new Set(names);
    for (const { name, snapshotHolds } of this.#withHolds)
      if (all.size < MAX_DUE && snapshotHolds.some(({ untilMillis }) => untilMillis <= timeMillis)) all.add(name);
    return { hasDeadlines: hasDeadlines || this.#withHolds.size > 0, names: [...all] };
  }

  /** Whether the limit on the number of logs allows `count` more. */
  admits(count: number): boolean {
    return this.#logs.size + count <= MAX_LOGS;
  }

  /** Returns the log of that name. If there is none, returns an empty log with the id 0. */
  at(name: string): NamedRecords {
    return this.#logs.get(name) ?? NOTHING;
  }

  /** Returns the records of a log for a change; null if there is no such log. Never change what `at` returns. */
  recordsToChange(name: string): Records | null {
    return this.#toChange(name)?.records ?? null;
  }

  /** Yields the names of all logs from `name` on, in order. */
  namesFrom(name: string): Iterable<string> {
    return this.#names.from(name);
  }

  /** Notes that `dataBlob` receives all out-of-line values from now on. The id 0 means that no data blob is open. */
  dataBlobOpened(dataBlob: number, { index }: EntryContext): void {
    if (this.ledger.openForOutOfLineValues(dataBlob, index)) this.#changed ??= new Set();
  }

  /**
   * Called after the cluster was restored. Begins a new epoch in every log. Also begins a hold (see `isHeld`) if the
   * restore requested one. An earlier hold stays in force, so that another restore does not make records expire.
   */
  clusterRestored({ holds }: RestoreMark, { index }: EntryContext): void {
    this.#isHeld ||= holds;
    this.#lastId = Math.max(this.#lastId, this.#idBase + index);
    for (const log of this.#logs.values()) this.#beginEpoch(log);
  }

  #beginEpoch(log: Log): void {
    const firstIndex = log.records.nextIndex;
    // Never continue the last epoch, even if it is empty here: it may have had records in the lost history.
    this.#change(log, { epochs: epochsBefore(log.epochs, firstIndex).concat({ id: ++this.#lastId, firstIndex }) });
  }

  /**
   * Ids are counted from a base, which comes from an entry's timestamp. But a typed machine declares its logs before the
   * first entry, so their ids lack that base. Each of those logs that is still empty therefore begins a new epoch here.
   */
  #setIdBase(timestampMillis: number): void {
    this.#idBase = (timestampMillis % ID_BASE_PERIOD_MILLIS) * 1000 + 1;
    this.#lastId = Math.max(this.#lastId, this.lowestNumber);
    for (const log of this.#logs.values()) if (log.records.nextIndex === 1) this.#beginEpoch(log);
  }

  /**
   * Declares `name` as a log for a typed state machine's events. The log is created if necessary, and from now on is
   * owned, open for events, and protected from deletion.
   * @param isJson Whether the log's records are JSON. A log that has ever had records keeps its earlier setting.
   */
  declare(name: string, isJson: boolean): void {
    const log = this.#open(name);
    this.#change(log, { isOwned: true, isClosed: false, fence: 0 });
    this.streams.reset(name, log.records.nextIndex === 1 ? isJson : this.streams.isJson(log.id));
    this.#declared.add(name);
  }

  /**
   * Appends a typed state machine's events. The caller must have checked that the append is allowed. A log whose first
   * record is an event becomes an owned log.
   */
  emit(name: string, records: readonly Uint8Array[], areJson: boolean, context: EntryContext): void {
    this.#begin(name, context);
    const log = this.#open(name);
    if (log.records.nextIndex === 1) {
      this.#change(log, { isOwned: true });
      if (areJson) this.streams.declareJson(name);
    }
    this.#store(log, records, context.timestampMillis);
  }

  /** Sets cursors on behalf of a typed state machine, which must keep their number within the limit. */
  setOwnCursors(name: string, cursors: readonly Cursor[], context: EntryContext): void {
    this.#begin(name, context);
    const log = this.#open(name);
    if (!log.isOwned) this.#change(log, { isOwned: true });
    for (const cursor of cursors) this.#moveCursor(log, cursor);
  }

  /** Appends a consumer group's dead letter. Returns false if the log refuses it. */
  appendDeadLetter(log: string, records: NewRecords, context: EntryContext): boolean {
    this.#begin(log, context);
    const append = { kind: OPERATION.append, log, fence: 0, at: 0, cursor: null, records };
    return this.at(log).fence === 0 && this.#append(append, context.timestampMillis).status === STATUS.done;
  }

  /**
   * Prepares for a change to the log `name`: marks the log as changed, and deletes the log if it has expired. `name` is
   * null for an operation that does not concern one particular log.
   */
  #begin(name: string | null, { index, timestampMillis }: EntryContext): void {
    this.#changed ??= new Set();
    this.ledger.index = index;
    if (this.#idBase === 0 && this.version >= 7) this.#setIdBase(timestampMillis);
    this.#lastId = Math.max(this.#lastId, this.lowestNumber);
    if (name === null) return;
    this.#changed.add(name);
    this.streams.expire(name, timestampMillis);
  }

  /** Applies the operations of one command, except for those that are out of sequence. */
  applyAll(operations: readonly Operation[], context: BuiltInEntryContext): readonly Answer[] {
    // Even if no operation is executed, the flusher must learn of the command's out-of-line value.
    if (operations.length > 0) this.#changed ??= new Set();
    return this.#lanes.apply(operations, (operation) => this.apply(operation, context));
  }

  apply(operation: Operation, context: BuiltInEntryContext): Answer {
    const { timestampMillis } = context;
    this.#begin('log' in operation ? operation.log : null, context);
    const deletes = operation.kind === OPERATION.delete || operation.kind === STREAM_OPERATION.delete;
    if (deletes && this.#declared.has(operation.log)) return OWNED;
    if (this.version >= 7 && 'log' in operation && isHidden(operation.log) && !this.hidden.allows(operation))
      return OWNED;
    if (operation.kind === STREAM_OPERATION.expire) this.hidden.endStaleHolds(operation.log, timestampMillis);
    if (isGroupOperation(operation)) return this.groups.apply(operation, context);
    if ('log' in operation && operation.log === DELIVERIES_LOG && !TRIMS.has(operation.kind)) return OWNED;
    if (isStreamOperation(operation)) return this.streams.apply(operation, timestampMillis);
    if (isHiddenOperation(operation)) return this.hidden.apply(operation, timestampMillis);
    if ('basedOn' in operation && !this.#has(operation.basedOn)) return { status: STATUS.baseGone, value: 0 };
    if ('fence' in operation) {
      const { fence } = this.at(operation.log);
      if (operation.fence !== fence) return { status: STATUS.fenced, value: fence };
    }
    switch (operation.kind) {
      case OPERATION.append:
        if (this.groups.keepLettersIn(operation.log)) return { status: STATUS.onlyDeadLetters, value: 0 };
        return this.#append(operation, timestampMillis);
      case OPERATION.acquire:
        return this.#acquire(operation.log);
      case OPERATION.setCursor:
        return this.#setCursor(operation.log, operation.cursor, operation.basedOn);
      case OPERATION.hold:
        return this.#hold(operation.log, operation.cursor);
      case OPERATION.truncatePrefix:
        return this.#truncatePrefix(operation, timestampMillis);
      case OPERATION.delete:
        this.#delete(operation.log);
        break;
      case OPERATION.releaseHold:
        return this.#releaseHold();
      case TIER_OPERATION.setRetention:
        return this.#setRetention(operation);
      case TIER_OPERATION.openDataBlob:
      case TIER_OPERATION.commitDataBlob:
      case TIER_OPERATION.cut:
        return applyFlusherOperation(this, operation);
    }
    return DONE;
  }

  /** Whether the log has, or had before a trim, this very record. A `logId` of 0 matches any record at `index`. */
  #has({ log: name, logId, index }: RecordId): boolean {
    const log = this.at(name);
    return index < log.records.nextIndex && (logId === 0 || logId === logIdAt(log, index));
  }

  #releaseHold(): Answer {
    const value = Number(this.#isHeld);
    this.#isHeld = false;
    return { status: STATUS.done, value };
  }

  #append({ log: name, at, cursor, records, basedOn }: Append, timestampMillis: number): Answer {
    const existing = this.#toChange(name);
    const found = existing ?? NOTHING;
    if (found.isOwned) return OWNED;
    const { nextIndex } = found.records;
    if (at !== 0 && at !== nextIndex) return { status: STATUS.indexTaken, value: nextIndex };
    if (cursor !== null) {
      const position = found.cursors.get(cursor.name) ?? 0;
      const isExpected = cursor.from === undefined ? position < cursor.position : position === cursor.from;
      if (!isExpected) return { status: STATUS.cursorMoved, value: position };
    }
    const refusal = this.streams.refusal(found, records) ?? this.#refusal(existing, cursor);
    if (refusal !== null) return refusal;
    const log = existing ?? this.#open(name);
    this.#store(log, records, timestampMillis);
    if (cursor !== null)
      this.#moveCursor(log, cursor, sourceIn(basedOn, cursor) ?? log.sources.get(cursor.name) ?? cursor.name);
    // `records.isJson` means that the client has validated its records as JSON, which only a JSON stream requires.
    // For any other log, `details: [1]` tells the client that it can skip this validation from now on.
    const wasCheckNeedless = isOutOfLine(records) && records.isJson && !this.streams.isJson(log.id);
    return wasCheckNeedless
      ? { status: STATUS.done, value: nextIndex, details: [1] }
      : { status: STATUS.done, value: nextIndex };
  }

  #store(log: Log, records: NewRecords, timestampMillis: number): void {
    if (isOutOfLine(records)) log.records.appendOutOfLine(records, timestampMillis);
    else for (const record of records) log.records.append(record, timestampMillis);
    this.streams.renew(log, timestampMillis);
  }

  #acquire(name: string): Answer {
    if (this.at(name).isOwned) return OWNED;
    const refusal = this.#refusal(this.#logs.get(name), null);
    if (refusal !== null) return refusal;
    const log = this.#open(name);
    this.#change(log, { fence: this.#newFence() });
    this.hidden.acquired(log.id);
    return { status: STATUS.done, value: log.fence };
  }

  #newFence(): number {
    this.#lastFence = Math.max(this.#lastFence + 1, this.lowestNumber);
    return this.#lastFence;
  }

  /** Replaces the records of the log `name` with those of `source` before `nextIndex`, and returns them. */
  #fork(name: string, source: string, nextIndex: number): Records {
    const log = this.#open(name);
    log.records.deleted();
    log.records = this.at(source).records.fork(nextIndex, log.id);
    log.records.truncatePrefix(this.firstIndexOf(source) - 1);
    return log.records;
  }

  #setCursor(name: string, cursor: Cursor, basedOn?: RecordId): Answer {
    if (cursor.position === 0 && !this.#logs.has(name)) return DONE;
    const refusal = this.#refusal(this.#logs.get(name), cursor);
    if (refusal !== null) return refusal;
    this.#moveCursor(this.#open(name), cursor, sourceIn(basedOn, cursor));
    return DONE;
  }

  /**
   * Stores a cursor for a reader, so that no trim drops the records that the reader still needs. This is not the hold of a
   * restored cluster (`isHeld`).
   */
  #hold(name: string, { name: cursor, position }: Cursor): Answer {
    if (!this.#logs.has(name)) return DONE;
    const log = this.#open(name);
    if (position === END_OF_HOLD) {
      this.#removeCursor(log, cursor);
      return DONE;
    }
    const refusal = this.#refusal(log, { name: cursor, position: 1 });
    if (refusal !== null) return refusal;
    this.#storeCursor(log, cursor, position);
    this.#storeSource(log, cursor, name);
    return DONE;
  }

  #truncatePrefix({ log: name, upTo, dropUnread }: TruncatePrefix, timestampMillis: number): Answer {
    const { nextIndex } = this.at(name).records;
    if (upTo >= nextIndex && this.version >= 7) return { status: STATUS.beyondTail, value: nextIndex - 1 };
    if (this.hidden.isNeeded(name, upTo)) return this.#neededBySnapshot(name);
    const value = this.#trim(name, Math.min(upTo, nextIndex - 1), dropUnread === true);
    this.hidden.endStaleHolds(name, timestampMillis);
    return { status: STATUS.done, value };
  }

  #neededBySnapshot(name: string): Answer {
    return { status: STATUS.neededBySnapshot, value: this.hidden.snapshotOf(name)!.index + 1 };
  }

  /**
   * Readers may still need some of the records up to `wanted`. Drops the rest now, and returns how many had to stay. The
   * flusher, a background job, drops those once the readers have passed them. The records after `heldPosition` stay too.
   */
  #trim(name: string, wanted: number, dropsUnread: boolean, heldPosition = wanted): number {
    const log = this.#toChange(name);
    if (log === undefined) return 0;
    const reader = dropsUnread ? null : this.slowestReaderOf(name);
    log.records.truncatePrefix(Math.min(wanted, heldPosition, reader?.position ?? wanted));
    const held = Math.max(0, wanted + 1 - log.records.firstIndex);
    if (held > 0) this.#change(log, { trimIndex: Math.max(log.trimIndex, wanted) });
    return held;
  }

  #setRetention({ log: name, retention, dropUnread }: SetRetention & Pick<TruncatePrefix, 'dropUnread'>): Answer {
    if (retention === KEEP_ALL && !this.#logs.has(name)) return DONE;
    if (retention !== KEEP_ALL && this.hidden.isNeeded(name)) return this.#neededBySnapshot(name);
    const refusal = this.#refusal(this.#logs.get(name), null);
    if (refusal !== null) return refusal;
    this.#retain(name, retention, dropUnread === true && retention !== KEEP_ALL);
    return DONE;
  }

  #retain(name: string, retention: Retention, dropsUnread: boolean): void {
    const log = this.#open(name);
    log.records.setRetention(retention);
    this.#change(log, { dropsUnread });
  }

  #delete(name: string): void {
    this.groups.deleted(name);
    const log = this.#logs.get(name);
    if (log === undefined) return;
    this.#setHolds(log, NO_HOLDS);
    this.#partitions.remove(log);
    log.records.deleted();
    for (const [cursor, position] of log.cursors) {
      this.#count(log, -hashOfCursor(cursor, position));
      this.#cursorIndex.remove(name, cursor, log.sources.get(cursor));
    }
    for (const [cursor, source] of log.sources) this.#count(log, -hashOfSource(cursor, source));
    this.#count(log, -hashOfLog(log) - hashOfTrimming(log));
    this.#logs.delete(name);
    this.#names.delete(name);
    this.streams.deleted(log.id);
    this.hidden.deleted(log.id);
    this.#changed?.add(name);
  }

  /**
   * Returns a refusal if a limit forbids creating the log (when `log` is undefined) or adding `cursor` to it. Otherwise
   * returns null.
   */
  #refusal(log: Log | undefined, cursor: Cursor | null): Answer | null {
    if (log === undefined) return this.admits(1) ? null : FULL;
    const isNew = cursor !== null && cursor.position > 0 && !log.cursors.has(cursor.name);
    const limit = MAX_CURSORS;
    return isNew && log.cursors.size >= limit ? { status: STATUS.tooManyCursors, value: limit } : null;
  }

  /** Returns the log of that name for a change, or undefined if there is none. */
  #toChange(name: string): Log | undefined {
    const log = this.#logs.get(name);
    if (log !== undefined) this.#partitions.changing(log);
    return log;
  }

  /** Returns the log of that name for a change, and creates it if it is missing. */
  #open(name: string): Log {
    return this.#toChange(name) ?? this.#create(name, ++this.#lastId);
  }

  #create(name: string, id: number): Log {
    const log: Log = {
      id,
      name,
      epochs: NO_EPOCHS,
      isClosed: false,
      isOwned: false,
      records: new Records(this.ledger, id),
      fence: 0,
      cursors: NO_CURSORS,
      sources: NO_SOURCES,
      trimIndex: 0,
      dropsUnread: false,
      snapshotHolds: NO_HOLDS,
      partition: null,
      slot: 0,
      freezes: 0,
    };
    this.#logs.set(name, log);
    this.#names.add(name);
    this.#partitions.add(log, isBoundary(id));
    this.#count(log, hashOfLog(log));
    return log;
  }

  #change(log: Log, changes: Partial<Omit<NamedRecords, 'id' | 'records' | keyof CursorOwner>>): void {
    const before = hashOfLog(log) + hashOfTrimming(log);
    this.#partitions.changing(log);
    Object.assign(log, changes);
    this.#count(log, hashOfLog(log) + hashOfTrimming(log) - before);
  }

  #setHolds(log: Log, holds: readonly SnapshotHold[]): void {
    if (holds.length === 0 && log.snapshotHolds.length === 0) return;
    this.#count(log, hashOfHolds(holds) - hashOfHolds(log.snapshotHolds));
    this.#change(log, { snapshotHolds: holds });
    if (holds.length > 0) this.#withHolds.add(log);
    else this.#withHolds.delete(log);
  }

  /** Adds to the running checksum of all logs. A log's `records` keep their own part of it up to date. */
  #count({ id }: Log, change: number): void {
    this.ledger.checksumOfLogs.add(ownedBy(id, change));
  }

  /** The position 0 removes the cursor. Without `source`, the cursor keeps the source that it has, if any. */
  #moveCursor(log: Log, { name, position }: Cursor, source?: string): void {
    if (position === 0) this.#removeCursor(log, name);
    else this.#storeCursor(log, name, position);
    if (position > 0 && source !== undefined && this.version >= 7) this.#storeSource(log, name, source);
  }

  #storeCursor(log: Log, name: string, position: number): void {
    const old = log.cursors.get(name);
    if (log.cursors === NO_CURSORS) log.cursors = new Map();
    log.cursors.set(name, position);
    this.#count(log, hashOfCursor(name, position) - (old === undefined ? 0 : hashOfCursor(name, old)));
    if (old !== undefined) return;
    const logName = log.name;
    this.#cursorIndex.add(logName, name, undefined);
    this.#mostCursors.grew(logName, () => this.at(logName).cursors.size);
  }

  #storeSource(log: Log, name: string, source: string): void {
    const old = log.sources.get(name);
    if (old === source) return;
    if (log.sources === NO_SOURCES) log.sources = new Map();
    log.sources.set(name, source);
    this.#count(log, hashOfSource(name, source) - (old === undefined ? 0 : hashOfSource(name, old)));
    this.#cursorIndex.remove(log.name, name, old);
    this.#cursorIndex.add(log.name, name, source);
  }

  #removeCursor(log: Log, name: string): void {
    const [position, source] = [log.cursors.get(name), log.sources.get(name)];
    if (position === undefined) return;
    log.cursors.delete(name);
    log.sources.delete(name);
    this.#count(log, -hashOfCursor(name, position) - (source === undefined ? 0 : hashOfSource(name, source)));
    this.#cursorIndex.remove(log.name, name, source);
  }

  freeze(): FrozenState {
    return joinFrozen([
      frozenValue(FORMAT.name, HEAD, this.#head),
      ...(this.#idBase === 0 ? [] : [frozenValue(FORMAT.name, ROW, { kind: 'idBase', idBase: this.#idBase })]),
      ...(this.ledger.hasBodies ? [frozenValue(FORMAT.name, ROW, { kind: 'hasBodies' })] : []),
      this.ledger.freeze(),
      this.#partitions.freeze(this.ledger.checksumOfLogs.value),
      this.groups.freeze(),
      this.streams.freeze(),
      END_OF_ROWS,
    ]);
  }

  snapshot(): Iterable<Uint8Array> {
    return snapshotOf(() => this.freeze());
  }

  get #head(): Head {
    const counters = { lastFence: this.#lastFence, lastId: this.#lastId, isHeld: this.#isHeld };
    return { version: this.version, ledger: this.ledger.head, ...counters, lanes: this.#lanes.head };
  }

  /**
   * Fills a new table from the pieces of a snapshot. Throws if they are damaged. Afterwards, a typed state machine must
   * call `declare` again for its logs.
   */
  restore(pieces: Iterable<Uint8Array>): void {
    for (const _ of this.restoring(pieces));
  }

  /** Like `restore`, but yields before each row. */
  *restoring(pieces: Iterable<Uint8Array>): Generator<void, void> {
    const iterator = pieces[Symbol.iterator]();
    const next = (): Uint8Array => {
      const { done, value } = iterator.next();
      if (done === true) throw new Error('the snapshot of the named logs ends too early');
      return value;
    };
    const first = next();
    const version = first[0] ?? 0;
    if (version < OLDEST_LOGS_VERSION || version > this.version)
      throw (version > this.version ? newerData : olderData)(`the snapshot has version ${version} of the named logs`);
    const head = HEAD.decode(first);
    for (const name of this.#declared) this.#delete(name);
    this.ledger.restore(head.ledger);
    this.#lastFence = head.lastFence;
    this.#lastId = head.lastId;
    this.#isHeld = head.isHeld;
    this.#lanes.restore(head.lanes);
    yield* this.#restoreRows(readRows(next, ROW));
  }

  *#restoreRows(rows: Iterable<Row>): Generator<void, void> {
    let log: Log | null = null;
    for (const row of rows) {
      yield;
      switch (row.kind) {
        case 'idBase':
          this.#idBase = row.idBase;
          break;
        case 'hasBodies':
          this.ledger.hasBodies = true;
          break;
        case 'dataBlob':
          this.ledger.addDataBlob(row.id, row.bytes, row.hasOutOfLineValues);
          break;
        case 'log': {
          const { id, name, epochs, isClosed, isOwned, fence } = row;
          if (this.#logs.has(name)) throw misplacedRow();
          log = this.#create(name, id);
          this.#change(log, { epochs, isClosed, isOwned, fence });
          log.records.restore(row);
          break;
        }
        case 'cursor':
        case 'source':
        case 'trimming':
        case 'snapshotHold':
        case 'extent':
        case 'run':
          if (log?.id !== row.owner) throw misplacedRow();
          if (row.kind === 'cursor') this.#storeCursor(log, row.name, row.position);
          else if (row.kind === 'source') this.#storeSource(log, row.name, row.source);
          else if (row.kind === 'trimming')
            this.#change(log, { trimIndex: row.trimIndex, dropsUnread: row.dropsUnread });
          else if (row.kind === 'snapshotHold') {
            const { kind, owner, ...hold } = row;
            this.#setHolds(log, [...log.snapshotHolds, hold]);
          } else log.records.restore(row);
          break;
        case 'memory':
        case 'stream':
        case 'producer':
          this.streams.restore(row);
          break;
        default:
          this.groups.restore(row);
      }
    }
  }
}

/**
 * A cursor may be stored in one log and track another, its source. If the cursor moves to the index that `basedOn` names,
 * the log of that record is taken as its source.
 */
const sourceIn = (basedOn: RecordId | undefined, { position }: Cursor): string | undefined =>
  basedOn?.index === position ? basedOn.log : undefined;

/** Returns the position of the slowest hold on a log's snapshots; infinite if there is none. */
const heldPositionOf = ({ snapshotHolds }: NamedRecords): number =>
  snapshotHolds.reduce((lowest, { position }) => Math.min(lowest, position), Number.POSITIVE_INFINITY);

const DONE: Answer = { status: STATUS.done, value: 0 };
const FULL: Answer = { status: STATUS.full, value: MAX_LOGS };
const OWNED: Answer = { status: STATUS.owned, value: 0 };

/** The operations that do no more than drop old records. */
const TRIMS: ReadonlySet<number> = new Set([OPERATION.truncatePrefix, TIER_OPERATION.setRetention, TIER_OPERATION.cut]);

const MAX_LIST_LENGTH = 1024;

/** A sorted set of names. It is split into many short lists, because inserting into one huge array would be slow. */
class SortedNames {
  /** Each list is sorted and not empty, and all its names come before the names of the next list. */
  readonly #lists: string[][] = [];

  /** Adds a name, which must not be in the set. */
  add(name: string): void {
    const position = Math.max(0, this.#listOf(name));
    const list = this.#lists[position];
    if (list === undefined) {
      this.#lists.push([name]);
      return;
    }
    list.splice(
      countWhile(list, (other) => other < name),
      0,
      name,
    );
    if (list.length > MAX_LIST_LENGTH) this.#lists.splice(position + 1, 0, list.splice(MAX_LIST_LENGTH / 2));
  }

  /** Removes a name, which must be in the set. */
  delete(name: string): void {
    const position = this.#listOf(name);
    const list = this.#lists[position] as string[];
    list.splice(
      countWhile(list, (other) => other < name),
      1,
    );
    if (list.length === 0) this.#lists.splice(position, 1);
  }

  /** Yields, in order, the names that are equal to or after `name`. */
  *from(name: string): Generator<string, void> {
    for (let position = Math.max(0, this.#listOf(name)); position < this.#lists.length; position++) {
      const list = this.#lists[position] as string[];
      for (let at = countWhile(list, (other) => other < name); at < list.length; at++) yield list[at] as string;
    }
  }

  /** Position of the list to which `name` belongs; -1 if it comes before all names. */
  #listOf(name: string): number {
    return countWhile(this.#lists, (list) => (list[0] as string) <= name) - 1;
  }
}
