/**
 * The root of the named logs' replicated state: a table of all logs by name. The table applies each operation, or
 * passes it on to groups.ts, streams.ts or tiers/apply.ts. It also writes and restores snapshots. Only committed
 * entries change the state, so the state is the same on all workers.
 *
 * A typed state machine also embeds a table, and appends its events to logs in it. Such logs are "owned": clients can
 * read them, but cannot append to them.
 *
 * Restoring a cluster from an archive can lose the newest entries, the "lost history". Clients may still remember log
 * ids and fences from that history, so these numbers must not be given out again. The table therefore never gives out
 * an id or a fence below the index of the entry that it is applying. A restore makes that index jump far ahead, so ids
 * and fences jump too.
 */

import type { RestoreMark } from '../../../core/types.ts';
import type { BuiltInEntryContext } from '../../../node/machine/built-in-contract.ts';
import type { EntryContext } from '../../../node/machine/contract.ts';
import { ByteReader } from '../../../wire/byte-reader.ts';
import { ByteWriter } from '../../../wire/byte-writer.ts';
import { EPOCHS, type Epoch, epochsBefore, type Lineage, logIdAt, NO_EPOCHS, type RecordId } from '../format/epochs.ts';
import { isGroupOperation } from '../format/groups.ts';
import {
  type Answer,
  type Append,
  type Cursor,
  NAME,
  OPERATION,
  type Operation,
  readCursor,
  STATUS,
  writeCursor,
} from '../format/operations.ts';
import { isOutOfLine, type NewRecords } from '../format/out-of-line.ts';
import type { LogsReport } from '../format/queries.ts';
import { isStreamOperation, STREAM_OPERATION } from '../format/streams.ts';
import { KEEP_ALL, type SetRetention, TIER_OPERATION } from '../format/tiers.ts';
import { countWhile } from './count-while.ts';
import { Groups } from './groups.ts';
import { Records } from './records.ts';
import { Streams } from './streams.ts';
import { applyFlusherOperation } from './tiers/apply.ts';
import { Ledger } from './tiers/ledger.ts';

/** A read-only view of one log. */
export interface NamedRecords extends Lineage {
  readonly isClosed: boolean;
  /** Whether the log holds the events of a typed state machine, and refuses all other appends. */
  readonly isOwned: boolean;
  readonly records: Records;
  /** The last fence that `acquire` has issued for this log; 0 if it has issued none. */
  readonly fence: number;
  readonly cursors: ReadonlyMap<string, number>;
}

interface Log extends NamedRecords {
  epochs: readonly Epoch[];
  isClosed: boolean;
  isOwned: boolean;
  records: Records;
  fence: number;
  cursors: Map<string, number>;
}

/** Maximum number of logs. It stays below V8's limit of 2^24 entries in a Map. */
const MAX_LOGS = 2 ** 23;
/** Maximum number of cursors in a log. It keeps the log's status small enough for one answer. */
const MAX_CURSORS = 1000;

const SNAPSHOT_VERSION = 5;
const NO_CURSORS: Map<string, number> = new Map();
const NOTHING: NamedRecords = {
  id: 0,
  epochs: NO_EPOCHS,
  isClosed: false,
  isOwned: false,
  records: new Records(new Ledger()),
  fence: 0,
  cursors: NO_CURSORS,
};

export class LogTable {
  readonly groups: Groups = new Groups(this);
  readonly ledger = new Ledger();
  readonly streams = new Streams({
    at: (name) => this.at(name),
    isHeld: () => this.#isHeld,
    isForDeadLetters: (name) => this.groups.keepLettersIn(name),
    admits: () => this.admits(1),
    admitsCopies: () => this.ledger.admitsCopies,
    append: (name, records, timestampMillis) => this.#store(this.#open(name), records, timestampMillis),
    fork: (name, source, lastIndex) => {
      this.#open(name).records = this.at(source).records.fork(lastIndex + 1);
    },
    close: (name) => {
      this.#open(name).isClosed = true;
    },
    delete: (name) => this.#delete(name),
  });
  readonly #logs = new Map<string, Log>();
  readonly #names = new SortedNames();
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
  #isHeld = false;
  /** The logs changed since the last `takeChanged`; null if no operation was applied since. Not stored in snapshots. */
  #changed: Set<string> | null = null;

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

  get count(): number {
    return this.#logs.size;
  }

  /** Whether the limit on the number of logs allows `count` more. */
  admits(count: number): boolean {
    return this.#logs.size + count <= MAX_LOGS;
  }

  /** Returns the log of that name. If there is none, returns an empty log with the id 0. */
  at(name: string): NamedRecords {
    return this.#logs.get(name) ?? NOTHING;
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
    this.#lastId = Math.max(this.#lastId, index);
    for (const log of this.#logs.values()) {
      const firstIndex = log.records.nextIndex;
      // Never continue the last epoch, even if it is empty here: it may have had records in the lost history.
      log.epochs = epochsBefore(log.epochs, firstIndex).concat({ id: ++this.#lastId, firstIndex });
    }
  }

  /**
   * Declares `name` as a log for a typed state machine's events. The log is created if necessary, and from now on is
   * owned, open for events, and protected from deletion.
   * @param isJson Whether the log's records are JSON. A log that has ever had records keeps its earlier setting.
   */
  declare(name: string, isJson: boolean): void {
    const log = this.#open(name);
    log.isOwned = true;
    log.isClosed = false;
    log.fence = 0;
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
      log.isOwned = true;
      if (areJson) this.streams.declareJson(name);
    }
    this.#store(log, records, context.timestampMillis);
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
    // Keep new ids above the entry's index, so that no id of a lost history is reused (see the top of this file).
    this.#lastId = Math.max(this.#lastId, index);
    this.ledger.index = index;
    if (name === null) return;
    this.#changed.add(name);
    this.streams.expire(name, timestampMillis);
  }

  apply(operation: Operation, context: BuiltInEntryContext): Answer {
    const { index, timestampMillis } = context;
    this.#begin('log' in operation ? operation.log : null, context);
    const deletes = operation.kind === OPERATION.delete || operation.kind === STREAM_OPERATION.delete;
    if (deletes && this.#declared.has(operation.log)) return OWNED;
    if (isGroupOperation(operation)) return this.groups.apply(operation, context);
    if (isStreamOperation(operation)) return this.streams.apply(operation, timestampMillis);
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
        return this.#acquire(operation.log, index);
      case OPERATION.setCursor:
        return this.#setCursor(operation.log, operation.cursor);
      case OPERATION.truncatePrefix:
        this.at(operation.log).records.truncatePrefix(operation.upTo);
        break;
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

  #append({ log: name, at, cursor, records }: Append, timestampMillis: number): Answer {
    const existing = this.#logs.get(name);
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
    if (cursor !== null) this.#moveCursor(log, cursor);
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

  #acquire(name: string, index: number): Answer {
    if (this.at(name).isOwned) return OWNED;
    const refusal = this.#refusal(this.#logs.get(name), null);
    if (refusal !== null) return refusal;
    const log = this.#open(name);
    // Keep the fence at or above the entry's index, so that it exceeds all fences of a lost history.
    this.#lastFence = Math.max(this.#lastFence + 1, index);
    log.fence = this.#lastFence;
    return { status: STATUS.done, value: log.fence };
  }

  #setCursor(name: string, cursor: Cursor): Answer {
    if (cursor.position === 0 && !this.#logs.has(name)) return DONE;
    const refusal = this.#refusal(this.#logs.get(name), cursor);
    if (refusal !== null) return refusal;
    this.#moveCursor(this.#open(name), cursor);
    return DONE;
  }

  #setRetention({ log: name, retention }: SetRetention): Answer {
    if (retention === KEEP_ALL && !this.#logs.has(name)) return DONE;
    const refusal = this.#refusal(this.#logs.get(name), null);
    if (refusal !== null) return refusal;
    this.#open(name).records.retention = retention;
    return DONE;
  }

  #delete(name: string): void {
    this.groups.deleted(name);
    const log = this.#logs.get(name);
    if (log === undefined) return;
    log.records.truncatePrefix(log.records.nextIndex);
    this.#logs.delete(name);
    this.#names.delete(name);
    this.streams.deleted(log.id);
    this.#changed?.add(name);
  }

  /**
   * Returns a refusal if a limit forbids creating the log (when `log` is undefined) or adding `cursor` to it. Otherwise
   * returns null.
   */
  #refusal(log: Log | undefined, cursor: Cursor | null): Answer | null {
    if (log === undefined) return this.#logs.size === MAX_LOGS ? { status: STATUS.full, value: MAX_LOGS } : null;
    const isNew = cursor !== null && cursor.position > 0 && !log.cursors.has(cursor.name);
    return isNew && log.cursors.size === MAX_CURSORS ? { status: STATUS.tooManyCursors, value: MAX_CURSORS } : null;
  }

  /** Returns the log of that name, and creates it if it is missing. Only `restore` passes `id`, from the snapshot. */
  #open(name: string, id?: number): Log {
    const found = this.#logs.get(name);
    if (found !== undefined) return found;
    const log: Log = {
      id: id ?? ++this.#lastId,
      epochs: NO_EPOCHS,
      isClosed: false,
      isOwned: false,
      records: new Records(this.ledger),
      fence: 0,
      cursors: NO_CURSORS,
    };
    this.#logs.set(name, log);
    this.#names.add(name);
    return log;
  }

  #moveCursor(log: Log, { name, position }: Cursor): void {
    if (position === 0) {
      log.cursors.delete(name);
      return;
    }
    if (log.cursors === NO_CURSORS) log.cursors = new Map();
    log.cursors.set(name, position);
  }

  /**
   * Yields a snapshot in pieces, in this order:
   * - the table's counters and its ledger of data blobs;
   * - for each log, its description and then its tail;
   * - the consumer groups;
   * - the streams.
   */
  *snapshot(): Generator<Uint8Array, void> {
    const head = new ByteWriter(32);
    head.u8(SNAPSHOT_VERSION);
    this.ledger.write(head);
    head.u64(this.#lastFence);
    head.u64(this.#lastId);
    head.u8(Number(this.#isHeld));
    head.u32(this.#logs.size);
    yield head.written();
    for (const [name, { id, epochs, isClosed, isOwned, records, fence, cursors }] of this.#logs) {
      const writer = new ByteWriter(64);
      writer.ascii(name);
      writer.u64(id);
      EPOCHS.write(writer, epochs);
      writer.u8(Number(isClosed));
      writer.u8(Number(isOwned));
      writer.u64(fence);
      writer.u32(cursors.size);
      for (const [cursor, position] of cursors) writeCursor(writer, { name: cursor, position });
      records.describe(writer);
      yield writer.written();
      yield* records.snapshot();
    }
    yield* this.groups.snapshot();
    yield* this.streams.snapshot();
  }

  /**
   * Fills a new table from the pieces that `snapshot` has yielded. Throws if they are damaged. Afterwards, a typed
   * state machine must call `declare` again for its logs.
   */
  restore(pieces: Iterable<Uint8Array>): void {
    const iterator = pieces[Symbol.iterator]();
    const next = (): Uint8Array => {
      const { done, value } = iterator.next();
      if (done === true) throw new Error('the snapshot of the named logs ends too early');
      return value;
    };
    const head = new ByteReader(next());
    const version = head.u8();
    if (version !== SNAPSHOT_VERSION) throw new Error(`the snapshot of the named logs has version ${version}`);
    for (const name of this.#declared) this.#delete(name);
    this.ledger.restore(head);
    this.#lastFence = head.u64();
    this.#lastId = head.u64();
    this.#isHeld = head.flag();
    for (let left = head.u32(); left > 0; left--) {
      const reader = new ByteReader(next());
      const log = this.#open(reader.ascii(NAME), reader.u64());
      log.epochs = EPOCHS.read(reader);
      log.isClosed = reader.flag();
      log.isOwned = reader.flag();
      log.fence = reader.u64();
      for (let cursors = reader.u32(); cursors > 0; cursors--) this.#moveCursor(log, readCursor(reader));
      log.records.restore(reader, next);
    }
    this.groups.restore(next);
    this.streams.restore(next);
  }
}

const DONE: Answer = { status: STATUS.done, value: 0 };
const OWNED: Answer = { status: STATUS.owned, value: 0 };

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
