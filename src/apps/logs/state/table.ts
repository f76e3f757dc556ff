/** All named logs of a cluster. Only commands change them, so that they are equal on all workers. */

import type { RestoreMark } from '../../../core/types.ts';
import type { BuiltInEntryContext } from '../../../node/machine/built-in-contract.ts';
import type { EntryContext } from '../../../node/machine/contract.ts';
import { ByteReader } from '../../../wire/byte-reader.ts';
import { ByteWriter } from '../../../wire/byte-writer.ts';
import { isOutOfLine, type NewRecords } from '../format/out-of-line.ts';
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
import type { LogsReport } from '../format/queries.ts';
import { isStreamOperation, STREAM_OPERATION } from '../format/streams.ts';
import { KEEP_ALL, type SetRetention, TIER_OPERATION } from '../format/tiers.ts';
import { countWhile } from './count-while.ts';
import { Groups } from './groups.ts';
import { Records } from './records.ts';
import { Streams } from './streams.ts';
import { applyFlusherOperation } from './tiers/apply.ts';
import { Ledger } from './tiers/ledger.ts';

export interface NamedRecords extends Lineage {
  readonly isClosed: boolean;
  /** Whether it has the events of the state machine around this table, and takes records from nobody else. */
  readonly isOwned: boolean;
  readonly records: Records;
  /** Highest number that `acquire` has given out for this log; 0 if nobody has called it. */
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

/** JavaScript has a limit of 2^24 for a Map. */
const MAX_LOGS = 2 ** 23;
/** So that the status of a log fits into an answer. */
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
  /** The owned logs that cannot be deleted. No part of the state: the code that runs says which they are. */
  readonly #declared = new Set<string>();
  /** Fences are counted for all logs together, so that one from before a log was deleted is never valid again. */
  #lastFence = 0;
  /** Of logs and of their epochs. */
  #lastId = 0;
  #isHeld = false;
  /** No part of the state. Null if no operation has come since `takeChanged`. */
  #changed: Set<string> | null = null;

  /** See `LogsReport`. */
  takeChanged(): string | null {
    const changed = this.#changed;
    this.#changed = null;
    return changed === null ? null : [...changed].join(' ');
  }

  reportOf(changed: string | null): LogsReport {
    return this.#isHeld ? { isHeld: true, changed } : changed;
  }

  /** Whether a restore has asked that nothing expire, and nobody has released that yet. */
  get isHeld(): boolean {
    return this.#isHeld;
  }

  get count(): number {
    return this.#logs.size;
  }

  /** Whether there may be so many more logs. */
  admits(count: number): boolean {
    return this.#logs.size + count <= MAX_LOGS;
  }

  /** A log that does not exist is like an empty one. */
  at(name: string): NamedRecords {
    return this.#logs.get(name) ?? NOTHING;
  }

  /** Yields the names of all logs from `name` on, in order. */
  namesFrom(name: string): Iterable<string> {
    return this.#names.from(name);
  }

  /** See `BuiltInStateMachine.packOpened`. */
  dataBlobOpened(dataBlob: number, { index }: EntryContext): void {
    if (this.ledger.openForOutOfLineValues(dataBlob, index)) this.#changed ??= new Set();
  }

  /** See `StateMachine.clusterRestored`. Only a release ends a hold, so a held cluster can be restored or recovered in turn. */
  clusterRestored({ holds }: RestoreMark, { index }: EntryContext): void {
    this.#isHeld ||= holds;
    this.#lastId = Math.max(this.#lastId, index);
    for (const log of this.#logs.values()) {
      const firstIndex = log.records.nextIndex;
      // An epoch that has no records here may have had some in the part that is lost, so it does not go on either.
      log.epochs = epochsBefore(log.epochs, firstIndex).concat({ id: ++this.#lastId, firstIndex });
    }
  }

  /** Makes `name` an owned log that always exists, whatever it was. One that has had records keeps its type. */
  declare(name: string, isJson: boolean): void {
    const log = this.#open(name);
    log.isOwned = true;
    log.isClosed = false;
    log.fence = 0;
    this.streams.reset(name, log.records.nextIndex === 1 ? isJson : this.streams.isJson(log.id));
    this.#declared.add(name);
  }

  /** Appends events, of which the caller has checked that the log takes them. A log that begins with an event is owned. */
  emit(name: string, records: readonly Uint8Array[], areJson: boolean, context: EntryContext): void {
    this.#begin(name, context);
    const log = this.#open(name);
    if (log.records.nextIndex === 1) {
      log.isOwned = true;
      if (areJson) this.streams.declareJson(name);
    }
    this.#store(log, records, context.timestampMillis);
  }

  /** Returns false if the log refuses it. */
  appendDeadLetter(log: string, records: NewRecords, context: EntryContext): boolean {
    this.#begin(log, context);
    const append = { kind: OPERATION.append, log, fence: 0, at: 0, cursor: null, records };
    return this.at(log).fence === 0 && this.#append(append, context.timestampMillis).status === STATUS.done;
  }

  /** Comes before every change. */
  #begin(name: string | null, { index, timestampMillis }: EntryContext): void {
    this.#changed ??= new Set();
    // A restored cluster's indexes jump, so it gives no id that was given out after the backup.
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
    // A restored cluster's indexes jump. So its fences are above all that were given out after the backup.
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

  /** The answer if there would be too many logs, or too many cursors. */
  #refusal(log: Log | undefined, cursor: Cursor | null): Answer | null {
    if (log === undefined) return this.#logs.size === MAX_LOGS ? { status: STATUS.full, value: MAX_LOGS } : null;
    const isNew = cursor !== null && cursor.position > 0 && !log.cursors.has(cursor.name);
    return isNew && log.cursors.size === MAX_CURSORS ? { status: STATUS.tooManyCursors, value: MAX_CURSORS } : null;
  }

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

  /** Yields the counters and the data blobs, and then for each log its description and its records. */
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

  /** Fills a new table with the pieces of `snapshot`; logs must then be declared again. Throws if they are damaged. */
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

/** Names in order, in many short lists: adding a name to one list of a million would move half of them. */
class SortedNames {
  /** Each list is sorted and not empty, and all its names come before those of the next one. */
  readonly #lists: string[][] = [];

  /** `name` must not be there yet. */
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

  /** `name` must be there. */
  delete(name: string): void {
    const position = this.#listOf(name);
    const list = this.#lists[position] as string[];
    list.splice(
      countWhile(list, (other) => other < name),
      1,
    );
    if (list.length === 0) this.#lists.splice(position, 1);
  }

  /** Yields the names from `name` on, which need not be there, in order. */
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
