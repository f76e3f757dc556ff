/**
 * `NamedLog`, the public API of one named log: the interface `Log`, and cursors, retention and groups. This file checks
 * arguments and builds operations and queries. ordered-changes.ts keeps the operations in order, and sender.ts sends
 * them. pages.ts fetches the records, and snapshots.ts has snapshots and imports.
 */

import { isBytes } from '../../../base/bytes.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import { flattened } from '../../../base/flattened.ts';
import { interruptible, untilAborted } from '../../../base/interruptible.ts';
import {
  BOOLEAN,
  checkArgument,
  FUNCTION,
  INDEX,
  integer,
  matching,
  nested,
  OBJECT,
  optionsCheck,
  required,
  rule,
  SIGNAL,
  TIME,
} from '../../../base/options.ts';
import { copyOf, MIN_OWN_BYTES } from '../../../base/unpinned.ts';
import type { CallOptions, LogService } from '../../../node/client/log-service.ts';
import { codeOf } from '../../../storage/file-errors.ts';
import {
  CAPTURE,
  type CapturedState,
  checkChangeOptions,
  checkNotAborted,
  closed,
  FENCE,
  LAST_DROPPED,
  type Log,
  type LogAppendOptions,
  type LogChangeOptions,
  type LogFollowOptions,
  type LogReadOptions,
  type ReadableLog,
  type SavedSnapshot,
} from '../../../storage/log.ts';
import type { RecordId, RecordPlace } from '../format/epochs.ts';
import { GROUP_NAMES_QUERY } from '../format/groups.ts';
import { NAMES } from '../format/names.ts';
import { type Cursor, type CursorMove, type Fenced, NAME, OPERATION, type Operation } from '../format/operations.ts';
import { LOG_STATUS, type LogRecord, type LogStatus, STATUS_QUERY } from '../format/queries.ts';
import { type LogReader, READERS, READERS_QUERY } from '../format/readers.ts';
import { type Retention, TIER_OPERATION } from '../format/tiers.ts';
import { ConsumerGroup, type GroupOptions } from './consumer-group.ts';
import type { Crowd } from './crowd.ts';
import { batchesIn, type Decoder, type Pages, type RecordOf, recordsIn } from './decoder.ts';
import { pagesOfLog } from './follow.ts';
import type { LongPolls } from './long-polls.ts';
import { looping } from './loop.ts';
import type { Message } from './message.ts';
import type { OrderedChanges } from './ordered-changes.ts';
import type { PageFetcher } from './page-fetcher.ts';
import { pagesInReverse, pagesUpToEnd } from './pages.ts';
import { Position, recordIdOf } from './position.ts';
import type { RecordTraces, TracedRecord } from './record-traces.ts';
import type { Sender } from './sender.ts';
import type { Snapshots } from './snapshots.ts';
import { whyApart } from './spread.ts';
import type { WorkOptions } from './work.ts';

/** Options of every call that changes a log. */
export interface FenceOptions extends LogChangeOptions {
  /**
   * The last record that the caller has seen, in this log or in another. To name another log, pass
   * `{ log, logId, index }`. The change is rejected with LOG_DELETED if a restore has lost the record or the record's
   * log was deleted, because indexes can then be reused. A record that was merely trimmed is accepted.
   */
  readonly basedOn?: RecordPlace | RecordId;
}

/** Options of `truncatePrefix` and `setRetention`. */
export interface TrimOptions extends FenceOptions {
  /**
   * Also drops the records that a consumer group, a cursor or a delivery has yet to read. Such a reader then gets
   * RANGE_GONE.
   * @defaultValue false: those records stay until all readers have passed them
   */
  readonly dropUnread?: boolean;
}

/** Options of `append` and `appendBatch`. */
export interface AppendOptions extends LogAppendOptions, FenceOptions {
  /**
   * A cursor to set atomically with the append. The call rejects with CURSOR_MOVED if:
   * - `cursor.from` is given, and differs from the stored position;
   * - `cursor.from` is not given, and the new position is not after the stored one.
   *
   * Give the cursor the name of the log that it reads, or pass the record at its position as `basedOn`. The cursor then
   * holds that log against trims and retention.
   */
  readonly cursor?: CursorMove;
}

/** Options of `read` and `readBatches`. `reverse` cannot be combined with `after` or `since`. */
export interface ReadOptions extends LogReadOptions {
  /**
   * An alternative to `from`: the last record that was handled, or its `logId` and `index`. The read is refused with
   * LOG_DELETED if a restore has lost that record or its log was deleted. `from` cannot detect either case, so prefer
   * `after` when you resume reading in another process.
   */
  readonly after?: RecordPlace | undefined;
  /**
   * Only records of this time or later by the cluster's clock: a Date, or milliseconds since 1970.
   * @defaultValue any time
   */
  readonly since?: number | Date;
}

/** Options of `follow` and `followBatches`. */
export interface FollowOptions extends LogFollowOptions, Pick<ReadOptions, 'after' | 'since'> {}

/** Options of `importFrom`. */
export interface ImportOptions extends LogChangeOptions {
  /** Called for each entry that was read, with its index and the last index of the source. */
  readonly onProgress?: (index: number, lastIndex: number) => void;
}

/** The objects through which all logs of one `NamedLogs` reach the cluster, or one of its shards. */
export interface Access {
  readonly service: LogService;
  /** True if the logs are spread over several shards. */
  readonly isSpread: boolean;
  readonly sender: Sender;
  readonly changes: OrderedChanges;
  readonly follows: LongPolls;
  readonly pages: PageFetcher;
  readonly snapshots: Snapshots;
  readonly traces: RecordTraces;
  /** The running handlers of all `work` loops. */
  readonly crowd: Crowd;
  read(query: Uint8Array, options?: CallOptions): Promise<Uint8Array>;
}

export const LOG_NAME = matching('1 to 200 characters of ASCII without spaces', NAME);
const POSITION = integer(0);
const CURSOR_RULES = { name: required(LOG_NAME), position: required(POSITION) };
const checkCursor = optionsCheck<Cursor>(CURSOR_RULES);
const checkCursorMove = optionsCheck<CursorMove>({ ...CURSOR_RULES, from: POSITION });
const checkRetention = optionsCheck<Retention>({ maxAgeMillis: integer(1), maxBytes: integer(1) });
const RECORD = rule('a record, or its logId and index', (value) => typeof value === 'object');
const READABLE_LOG = rule('a log, such as a DurableLog', (value) => 'loadSnapshot' in Object(value));
const checkImportOptions = optionsCheck<ImportOptions>({ fence: FENCE, onProgress: FUNCTION });
const FENCE_RULES = { fence: FENCE, basedOn: RECORD };
const checkFenceOptions = optionsCheck<FenceOptions>(FENCE_RULES);
const checkTrimOptions = optionsCheck<TrimOptions>({ ...FENCE_RULES, dropUnread: BOOLEAN });
const checkAppendOptions = optionsCheck<AppendOptions>({
  at: INDEX,
  ...FENCE_RULES,
  cursor: nested(checkCursorMove),
  signal: SIGNAL,
});
const checkReadOptions = optionsCheck<ReadOptions>({
  from: INDEX,
  after: RECORD,
  since: TIME,
  limit: integer(1),
  reverse: BOOLEAN,
});
const checkFollowOptions = optionsCheck<FollowOptions>({
  from: INDEX,
  after: RECORD,
  since: TIME,
  signal: SIGNAL,
});

/**
 * One log of `NamedLogs`. It is a {@link Log}, whose entries are called records here. Indexes start at 1 and have no gaps.
 *
 * The changes that one `NamedLogs` object makes to a log take effect in the order of the calls, whether or not they are
 * awaited. If a change fails, then so do the later changes with the same fence that are called before it has rejected.
 * They reject with EARLIER_FAILED, or with the same error if that is about the log or the cluster. The guide to named
 * logs lists the exceptions, such as appends that race for an index.
 */
export class NamedLog<Value = Uint8Array> implements Log {
  /** Up to 200 ASCII characters, without spaces. */
  readonly name: string;
  readonly #access: Access;
  readonly #decode: Decoder<Value>;
  /** Only a `ReplicatedLog` can be closed, and has this signal. */
  #closed: AbortSignal | undefined;
  /** Equals `#closed.aborted`, which is slow to read. */
  #isClosed = false;

  /** @internal */
  constructor(name: string, access: Access, decode: Decoder<Value>) {
    this.name = name;
    this.#access = access;
    this.#decode = decode;
  }

  static {
    // A `DurableLog` has these properties. Code that was written for it must not go on with `undefined`.
    const asked = { firstIndex: 'status', lastIndex: 'status', snapshot: 'loadSnapshot' };
    for (const [property, method] of Object.entries(asked))
      Object.defineProperty(NamedLog.prototype, property, {
        get: () => {
          throw badOption(`a replicated log has no ${property}, because others may change it; await ${method}()`);
        },
      });
  }

  /**
   * Makes this object refuse further calls, and end its iterations of `follow`, once `signal` is aborted.
   * @internal
   */
  closeOn(signal: AbortSignal): void {
    this.#closed = signal;
    signal.addEventListener('abort', () => {
      this.#isClosed = true;
    });
  }

  /** The way to the cluster for a new call. Throws CLOSED. */
  get #open(): Access {
    if (this.#isClosed) throw closed();
    return this.#access;
  }

  /**
   * Appends one record of 16 MiB at most, and resolves with its index once a quorum of scribes has fsynced it. The
   * bytes are copied before the call returns.
   * @example const index = await orders.append(Buffer.from('created'), { at: 1 });
   * @throws INDEX_TAKEN, CURSOR_MOVED, FENCED, LOG_DELETED, FULL, TOO_LARGE, BAD_OPTION, MEMORY_FULL, NO_QUORUM,
   * HALTED, STATE_MACHINE_FAILED, SESSION_EXPIRED, DEADLINE_BEFORE_SEND, DEADLINE_EXCEEDED, EARLIER_FAILED, ABORTED,
   * CLOSED.
   */
  append(bytes: Uint8Array, options?: AppendOptions): Promise<number> {
    const mayJoin = options === undefined && !this.#isClosed && isBytes(bytes);
    const joined = mayJoin ? this.#access.changes.gather(this.name, bytes) : null;
    if (joined !== null) return joined;
    if (Array.isArray(bytes)) return this.#refuse(badOption('append takes one record; use appendBatch'));
    return this.#append([bytes], options);
  }

  /**
   * Appends several records atomically, and resolves with the index of the first one. Their total size must not exceed
   * 17 MiB, counting 12 extra bytes per record. The batch may be empty only if it sets a `cursor`.
   * @example const first = await orders.appendBatch([Buffer.from('paid'), Buffer.from('shipped')]);
   * @throws INDEX_TAKEN, CURSOR_MOVED, FENCED, LOG_DELETED, FULL, TOO_LARGE, BAD_OPTION, MEMORY_FULL, NO_QUORUM,
   * HALTED, STATE_MACHINE_FAILED, SESSION_EXPIRED, DEADLINE_BEFORE_SEND, DEADLINE_EXCEEDED, EARLIER_FAILED, ABORTED,
   * CLOSED.
   */
  appendBatch(records: readonly Uint8Array[], options?: AppendOptions): Promise<number> {
    try {
      if (!Array.isArray(records)) throw badOption('a batch must be an array of records');
      // Copy the array, since the caller may change it. The copy also turns the holes of a sparse array into
      // `undefined`, so that the check in `#append` does not skip them.
      return this.#append([...records], options);
    } catch (error) {
      return this.#refuse(error);
    }
  }

  #append(records: readonly Uint8Array[], options: AppendOptions = {}): Promise<number> {
    // This method is not `async`, because a second promise for each append measurably lowers throughput.
    try {
      checkAppendOptions(options);
      const { at = 0, fence = 0, cursor = null, basedOn, signal } = options;
      if (records.length === 0 && cursor === null)
        throw badOption('a batch must have at least one record, or a cursor');
      if (!records.every(isBytes))
        throw badOption('a record must be a Uint8Array, such as Buffer.from(text), and must not be detached');
      checkNotAborted(signal);
      const append = { kind: OPERATION.append, log: this.name, at, fence, cursor, records };
      return this.#open.changes.ask(
        this.name,
        basedOn === undefined ? append : { basedOn: this.#baseOf(basedOn), ...append },
        signal,
      );
    } catch (error) {
      return this.#refuse(error);
    }
  }

  /**
   * True if a producer should await `drained` before it appends more: either 16 MiB of this client's appends to the log
   * are not acknowledged yet, or a change has failed and has not rejected yet.
   */
  get needsDrain(): boolean {
    return this.#access.changes.needsDrain(this.name);
  }

  /**
   * Resolves when there is room for more appends. An append that finds no room waits in memory, and only the caller can
   * limit how many do.
   * @example if (orders.needsDrain) await orders.drained();
   * @throws EARLIER_FAILED if an earlier change fails meanwhile, or its error if that is about the log or the cluster.
   * A change that is fenced does not count.
   */
  async drained(): Promise<void> {
    await this.#open.changes.drained(this.name);
  }

  #baseOf(record: RecordPlace | RecordId): RecordId {
    const id = recordIdOf(record, this.name);
    this.#checkBeside('basedOn', id.log);
    return id;
  }

  /** Throws BAD_OPTION if the log `other`, which is named by `option`, can be in another shard than this log. */
  #checkBeside(option: string, other: string): void {
    const why = this.#access.isSpread ? whyApart(this.name, other) : null;
    if (why !== null) throw badOption(`${option}: ${why}`);
  }

  #fenced(options: FenceOptions): Fenced {
    checkFenceOptions(options);
    const { fence = 0, basedOn } = options;
    const log = this.name;
    return basedOn === undefined ? { log, fence } : { log, fence, basedOn: this.#baseOf(basedOn) };
  }

  #trimming(options: TrimOptions): Fenced & { readonly dropUnread?: true } {
    checkTrimOptions(options);
    const { dropUnread, ...others } = options;
    return dropUnread === true ? { ...this.#fenced(others), dropUnread } : this.#fenced(others);
  }

  #refuse(error: unknown): Promise<number> {
    // Other objects for the same log may still be in use, and their changes must not fail behind this call.
    if (this.#isClosed) return Promise.reject(error);
    return this.#access.changes.refuse(this.name, error);
  }

  /** Makes the change that `build` returns. If `build` throws, the call is refused in its place among the changes. */
  #change(build: () => Operation): Promise<number> {
    try {
      return this.#open.changes.ask(this.name, build());
    } catch (error) {
      return this.#refuse(error);
    }
  }

  /**
   * Makes the caller the only writer of the log. Resolves with the number that the caller's changes must carry as
   * `fence`. From now on, every change with an older number or with none is refused with FENCED.
   * @example await orders.append(Buffer.from('mine'), { fence: await orders.acquire() });
   * @throws FULL, NO_QUORUM, HALTED, STATE_MACHINE_FAILED, SESSION_EXPIRED, DEADLINE_BEFORE_SEND, DEADLINE_EXCEEDED,
   * CLOSED.
   */
  acquire(): Promise<number> {
    return this.#change(() => ({ kind: OPERATION.acquire, log: this.name }));
  }

  /**
   * Stores a reader's position under a name. `status` returns all cursors. Position 0 removes the cursor. Trims and
   * retention keep the records after the position: those of the log of `basedOn` if that is the record at `position`,
   * and otherwise those of this log, and of a log that has the cursor's name.
   * @example await orders.setCursor('mailer', 3);
   * @throws FULL if there would be too many logs, or more than 10,000 cursors in this log; FENCED, LOG_DELETED,
   * BAD_OPTION, NO_QUORUM, HALTED, STATE_MACHINE_FAILED, SESSION_EXPIRED, DEADLINE_BEFORE_SEND, DEADLINE_EXCEEDED,
   * CLOSED.
   */
  async setCursor(name: string, position: number, options: FenceOptions = {}): Promise<void> {
    await this.#change(() => {
      const cursor = { name, position };
      checkCursor(cursor);
      return { kind: OPERATION.setCursor, cursor, ...this.#fenced(options) };
    });
  }

  /**
   * Drops the records up to and including `index`, which frees their space.
   * Records that one of the `readers` has yet to read are dropped only when it has passed them. Resolves with the
   * number of records that wait so, which is 0 if the trim is complete.
   * @example await orders.truncatePrefix(100);
   * @throws BEYOND_TAIL if `index` is above `lastIndex`; BAD_OPTION if that would leave a gap after a snapshot that is
   * not empty; FENCED, LOG_DELETED, NO_QUORUM, HALTED, STATE_MACHINE_FAILED, SESSION_EXPIRED, DEADLINE_BEFORE_SEND,
   * DEADLINE_EXCEEDED, CLOSED.
   */
  async truncatePrefix(index: number, options: TrimOptions = {}): Promise<number> {
    return await this.#change(() => {
      checkArgument('index', index, LAST_DROPPED);
      return { kind: OPERATION.truncatePrefix, upTo: index, ...this.#trimming(options) };
    });
  }

  /**
   * Saves a snapshot of your state, and resolves when it is durable on a quorum. One atomic step then replaces the
   * previous snapshot and trims the records that the new one covers, as far as the `readers` allow. Appends go on
   * meanwhile. A log cannot have both a retention and a snapshot that is not empty.
   *
   * The log calls `capture` once the earlier changes have settled and the code that awaited them has run. Calls may
   * overlap, also on several hosts. A call saves nothing if the log has a newer snapshot by then.
   * @example await orders.saveSnapshot(() => ({ index: state.index, pieces: [Buffer.from(JSON.stringify([...state.map]))] }));
   * @throws Any error of `capture` or its pieces; BEYOND_TAIL if the index is above `lastIndex`; RANGE_GONE if the record
   * after it was dropped; SUPERSEDED if four later snapshots of other clients have begun meanwhile; FENCED, BAD_OPTION,
   * FULL, MEMORY_FULL, NO_QUORUM, HALTED, STATE_MACHINE_FAILED, SESSION_EXPIRED, DEADLINE_BEFORE_SEND,
   * DEADLINE_EXCEEDED, CLOSED.
   */
  async saveSnapshot(capture: () => CapturedState, options: LogChangeOptions = {}): Promise<void> {
    checkArgument('capture', capture, CAPTURE);
    checkChangeOptions(options);
    await this.#open.snapshots.save({ log: this.name, writerFence: options.fence ?? 0 }, capture);
  }

  /**
   * Resolves with the newest complete snapshot, or with null. Its pieces are fetched while you iterate over it. The log
   * holds it and the records after it for you, as {@link SavedSnapshot} describes.
   * @example const coveredIndex = (await orders.loadSnapshot())?.index ?? 0;
   * @throws NO_QUORUM, HALTED, STATE_MACHINE_FAILED, DEADLINE_BEFORE_SEND, DEADLINE_EXCEEDED, CLOSED.
   */
  async loadSnapshot(): Promise<SavedSnapshot | null> {
    return await this.#open.snapshots.load(this.name);
  }

  /**
   * Copies the entries and the snapshot of `source` into this log, which must never have had a record. The entries keep
   * their indexes. All of them appear in one atomic step, so a failed import can simply be repeated. After an outcome
   * `unknown`, INDEX_TAKEN may mean that the first call has succeeded. `source` is only read. The value and the
   * other sublogs of a `DurableLog` are not copied.
   * @example await logs.log('imported').importFrom(await DurableLog.openReadOnly({ directory: './orders' }));
   * @throws INDEX_TAKEN if this log is in use; SUPERSEDED if the first or last index of `source` changes meanwhile;
   * any error of reading `source`; FENCED, BAD_OPTION, FULL, MEMORY_FULL, NO_QUORUM, HALTED, STATE_MACHINE_FAILED,
   * SESSION_EXPIRED, DEADLINE_BEFORE_SEND, DEADLINE_EXCEEDED, CLOSED.
   */
  async importFrom(
    source: Pick<ReadableLog, 'status' | 'read' | 'loadSnapshot'>,
    options: ImportOptions = {},
  ): Promise<void> {
    checkArgument('source', source, READABLE_LOG);
    checkImportOptions(options);
    const { fence = 0, onProgress = () => {} } = options;
    await this.#open.snapshots.import({ log: this.name, writerFence: fence }, source, onProgress);
  }

  /**
   * Sets the age, the size, or both, beyond which old records are dropped. Replaces the log's previous retention; `{}`
   * keeps all records. `status` shows the current retention. A record stays while one of the `readers` has yet to read
   * it.
   * @example await orders.setRetention({ maxAgeMillis: 7 * 86_400_000, maxBytes: 2 ** 30 });
   * @throws BAD_OPTION if the log has a snapshot that is not empty; FENCED, LOG_DELETED, FULL, NO_QUORUM, HALTED,
   * STATE_MACHINE_FAILED, SESSION_EXPIRED, DEADLINE_BEFORE_SEND, DEADLINE_EXCEEDED, CLOSED.
   */
  async setRetention(retention: Retention, options: TrimOptions = {}): Promise<void> {
    await this.#change(() => {
      checkRetention(retention);
      return { kind: TIER_OPERATION.setRetention, retention, ...this.#trimming(options) };
    });
  }

  /**
   * Removes the log with its fence, snapshot, cursors and groups. The indexes of later appends begin at 1 again.
   * @example await orders.delete();
   * @throws FENCED, LOG_DELETED, BAD_OPTION, NO_QUORUM, HALTED, STATE_MACHINE_FAILED, SESSION_EXPIRED,
   * DEADLINE_BEFORE_SEND, DEADLINE_EXCEEDED, CLOSED.
   */
  async delete(options: FenceOptions = {}): Promise<void> {
    await this.#change(() => ({ kind: OPERATION.delete, ...this.#fenced(options) }));
  }

  /**
   * Returns the consumer group of that name, whose consumers share this log's records. Does not contact the cluster.
   * @example const mail = orders.group('mail', { ackMillis: 60_000, maxDeliveries: 5, deadLetter: 'failed' });
   * @throws BAD_OPTION, CLOSED.
   */
  group(name: string, options: GroupOptions = {}): ConsumerGroup<Value> {
    const group = new ConsumerGroup(this.name, name, options, this.#open, this.#decode);
    if (options.deadLetter !== undefined) this.#checkBeside('deadLetter', options.deadLetter);
    return group;
  }

  /**
   * Short for `group(name).work(…)`, but the handler gets the record's value as its first argument. An existing group
   * keeps its settings. A new group retries each record until it succeeds.
   * @example await orders.work('mail', async (value, { index }) => console.log(index, value), { signal });
   * @throws RANGE_GONE if records that the group needs were trimmed, until you call its `skipTrimmed`; GROUP_GONE,
   * FULL, BAD_OPTION.
   */
  async work(
    group: string,
    handler: (value: Value, message: Message<Value>) => unknown,
    options: WorkOptions<Value> = {},
  ): Promise<void> {
    checkArgument('handler', handler, FUNCTION);
    await this.group(group).work((message) => handler(message.value, message), options);
  }

  /**
   * Resolves with the W3C `traceparent` of the traced call that has caused an event, so that a reader can continue the
   * trace. `work` does that by itself. Resolves with undefined if the record is no event of a typed state machine, if
   * its call was not sampled, or if the context was dropped: the cluster keeps those of at least the last 32,768 traced
   * events, or fewer in a shard with less than 512 MiB. Concurrent calls share one request.
   * @param record - A record or message of this log, or a dead letter of one of its groups.
   * @example for await (const record of orders.read()) console.log(await orders.traceparentOf(record));
   * @throws BAD_OPTION, NO_QUORUM, HALTED, DEADLINE_BEFORE_SEND, DEADLINE_EXCEEDED, CLOSED.
   */
  async traceparentOf(record: TracedRecord): Promise<string | undefined> {
    checkArgument('record', record, OBJECT);
    checkArgument('record.index', record.index, INDEX);
    checkArgument('record.logId', record.logId ?? 0, POSITION);
    return await this.#open.traces.traceparentOf(this.name, record);
  }

  /**
   * The names of the log's consumer groups.
   * @example for (const name of await orders.groups()) console.log(name, await orders.group(name).status());
   * @throws NO_QUORUM, HALTED, DEADLINE_BEFORE_SEND, DEADLINE_EXCEEDED, CLOSED.
   */
  async groups(): Promise<readonly string[]> {
    return NAMES.decode(await this.#open.read(GROUP_NAMES_QUERY.encode(this.name)));
  }

  /**
   * Resolves with the consumer groups and cursors that hold this log against trims and retention, the slowest first, and
   * at most 1,000.
   * @example for (const { kind, name, position } of await orders.readers()) console.log(kind, name, position);
   * @throws NO_QUORUM, HALTED, DEADLINE_BEFORE_SEND, DEADLINE_EXCEEDED, CLOSED.
   */
  async readers(): Promise<readonly LogReader[]> {
    return READERS.decode(await this.#open.read(READERS_QUERY.encode(this.name)));
  }

  /**
   * Resolves with the indexes, fence and cursors of the log. A log that was never written to is reported as empty.
   * @example const { firstIndex, lastIndex, cursors } = await orders.status();
   * @throws NO_QUORUM, HALTED, DEADLINE_BEFORE_SEND, DEADLINE_EXCEEDED, CLOSED.
   */
  async status(): Promise<LogStatus> {
    return LOG_STATUS.decode(await this.#open.read(STATUS_QUERY.encode(this.name)));
  }

  /**
   * Resolves with the bytes of one record, or with null if the log has no record at `index`. The read is linearizable.
   * @example const first = await orders.get(1);
   * @throws BAD_OPTION, NO_QUORUM, HALTED, DEADLINE_BEFORE_SEND, DEADLINE_EXCEEDED, CLOSED.
   */
  async get(index: number): Promise<Buffer | null> {
    checkArgument('index', index, POSITION);
    if (index === 0) return null;
    try {
      const fetchPage = this.#access.pages.forReader((query) => this.#open.read(query));
      for await (const [record] of pagesUpToEnd(fetchPage, new Position(this.name, index, 0), 1))
        if (record !== undefined) return record.bytes.length < MIN_OWN_BYTES ? copyOf(record.bytes) : record.bytes;
    } catch (error) {
      if (!['RANGE_GONE', 'BEYOND_TAIL'].includes(codeOf(error))) throw error;
    }
    return null;
  }

  /**
   * Yields the records that the log has at the first step of the iteration, in order or in reverse. The read is
   * linearizable. It fetches 1 to 2 MiB at a time, and up to 7 MiB ahead while the reader is quick. Records that are dropped
   * during the read may still be yielded: those that are fetched within the next second, or have been fetched already.
   * @example for await (const { index, bytes } of orders.read({ from: 2, limit: 10 })) console.log(index, bytes);
   * @throws RANGE_GONE if the next record was dropped; LOG_DELETED if the log is deleted, or a restore has lost the
   * record `after`; BEYOND_TAIL if `from` is above `lastIndex + 1`; BAD_OPTION, NO_QUORUM, HALTED,
   * DEADLINE_BEFORE_SEND, DEADLINE_EXCEEDED, CLOSED.
   */
  read(options: ReadOptions = {}): AsyncGenerator<RecordOf<Value>, void, undefined> {
    return interruptible((ended) => flattened(recordsIn(this.#pagesUntil(options, ended), this.#decode)));
  }

  /**
   * Like `read`, but yields arrays of consecutive records. That is much faster for small records, because the loop
   * waits once for each array and not once for each record. An array is never empty, and usually has hundreds of small
   * records, or about 1 MiB of large records. Its bounds have nothing to do with those of `appendBatch`. You may keep
   * the array or any of its records.
   * @example
   * let bytes = 0;
   * for await (const batch of orders.readBatches({ from: 2 })) for (const record of batch) bytes += record.bytes.length;
   * @throws RANGE_GONE if the next record was dropped; LOG_DELETED if the log is deleted, or a restore has lost the
   * record `after`; BEYOND_TAIL if `from` is above `lastIndex + 1`; BAD_OPTION, NO_QUORUM, HALTED,
   * DEADLINE_BEFORE_SEND, DEADLINE_EXCEEDED, CLOSED.
   */
  readBatches(options: ReadOptions = {}): AsyncGenerator<RecordOf<Value>[], void, undefined> {
    return interruptible((ended) => batchesIn(this.#pagesUntil(options, ended), this.#decode));
  }

  #pagesUntil(options: ReadOptions, ended: AbortSignal): AsyncGenerator<readonly LogRecord[], void> {
    const pages = this.#pages(options, ended);
    return untilAborted([ended], () => pages);
  }

  /** Lets the reader of `pages` take over the hold of a snapshot that ends in front of `position`. */
  #holding(
    pages: AsyncGenerator<readonly LogRecord[], void>,
    position: Position,
    limit?: number,
  ): AsyncGenerator<readonly LogRecord[], void> {
    const range = { from: position.from || undefined, limit };
    return this.#access.snapshots.holds.alongEntries(this.name, range, pages, () => position.from - 1);
  }

  #pages(options: ReadOptions, signal: AbortSignal): AsyncGenerator<readonly LogRecord[], void> {
    checkReadOptions(options);
    const { from = Number.POSITIVE_INFINITY, limit = Number.POSITIVE_INFINITY } = options;
    const ask = (query: Uint8Array): Promise<Uint8Array> => this.#open.read(query, { signal });
    const fetchPage = this.#access.pages.forReader(ask, signal);
    if (options.reverse !== true) {
      const position = positionIn(this.name, options);
      return this.#holding(pagesUpToEnd(fetchPage, position, limit), position, options.limit);
    }
    if ((options.after ?? options.since) !== undefined)
      throw badOption('the option `reverse` cannot be combined with `after` or `since`');
    const status = async (): Promise<LogStatus> => LOG_STATUS.decode(await ask(STATUS_QUERY.encode(this.name)));
    return pagesInReverse(fetchPage, this.name, status, from, limit);
  }

  /**
   * Yields records in order and waits for new ones. Ends when `signal` is aborted, or after the last record of a log
   * that was closed as an HTTP stream. The worker sends a record as soon as it has applied it. The iteration survives
   * elections and the loss of workers. The log need not exist yet.
   * @example for await (const { index, bytes } of orders.follow({ from: 2, signal })) console.log(index, bytes);
   * @throws RANGE_GONE if the next record was dropped; LOG_DELETED if the log is deleted, or a restore has lost the
   * record `after`; BEYOND_TAIL if `from` is above `lastIndex + 1`; BAD_OPTION, CLOSED.
   */
  follow(options: FollowOptions = {}): AsyncGenerator<RecordOf<Value>, void, undefined> {
    const follow = this.#follower(options, (pages, signal) => recordsIn(pages, this.#decode, signal));
    return interruptible((ended) => flattened(follow(ended)));
  }

  /**
   * Like `follow`, but yields arrays, as `readBatches` does. It never waits for an array to fill.
   * @example for await (const batch of orders.followBatches({ from: 2, signal })) console.log(batch.length);
   * @throws RANGE_GONE, LOG_DELETED and BEYOND_TAIL as for `follow`; BAD_OPTION, CLOSED.
   */
  followBatches(options: FollowOptions = {}): AsyncGenerator<RecordOf<Value>[], void, undefined> {
    return interruptible(this.#follower(options, (pages) => batchesIn(pages, this.#decode)));
  }

  /** Checks `options`, and returns a function that follows the log until `ended`. `itemsIn` turns its pages into items. */
  #follower<Item>(
    options: FollowOptions,
    itemsIn: (pages: Pages, signal: AbortSignal) => AsyncIterable<Item>,
  ): (ended: AbortSignal) => AsyncGenerator<Item, void, undefined> {
    checkFollowOptions(options);
    const { service, follows, pages } = this.#access;
    const position = positionIn(this.name, options);
    const { signal: stop } = options;
    const itemsUntil = (signal: AbortSignal) =>
      itemsIn(this.#holding(pagesOfLog(follows, pages, position, signal), position), signal);
    return (ended) => looping(service, [ended, stop], itemsUntil, this.#closed);
  }
}

function positionIn(log: string, { from = 0, after, since = 0 }: ReadOptions): Position {
  if (after === undefined) return new Position(log, from, Number(since));
  if (from !== 0) throw badOption('the options `from` and `after` cannot be combined');
  const { log: named, logId, index } = recordIdOf(after, log);
  if (named !== log) throw badOption(`the option \`after\` must be a record of the log ${log}, not of ${named}`);
  return new Position(log, index + 1, Number(since), logId);
}

const badOption = (message: string): ScriptoriumError => new ScriptoriumError('BAD_OPTION', message);
