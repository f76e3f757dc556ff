/**
 * `NamedLog`, the public API of one named log: appending, reading, following, cursors and retention. This file checks
 * arguments and builds operations and queries. sender.ts sends the operations, and page-fetcher.ts fetches the records.
 */

import { isBytes } from '../../../base/bytes.ts';
import type { Semaphore } from '../../../base/concurrency.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import {
  checkArgument,
  FUNCTION,
  INDEX,
  integer,
  matching,
  nested,
  optionsCheck,
  required,
  rule,
  SIGNAL,
  TIME,
} from '../../../base/options.ts';
import type { CallOptions, LogService } from '../../../node/client/log-service.ts';
import type { RecordId, RecordPlace } from '../format/epochs.ts';
import { GROUP_NAMES_QUERY } from '../format/groups.ts';
import { NAMES } from '../format/names.ts';
import { type Cursor, type CursorMove, type Fenced, NAME, OPERATION } from '../format/operations.ts';
import { LOG_STATUS, type LogRecord, type LogStatus, type Page, STATUS_QUERY } from '../format/queries.ts';
import { type Retention, TIER_OPERATION } from '../format/tiers.ts';
import { ConsumerGroup, type GroupOptions } from './consumer-group.ts';
import { type Decoder, type RecordOf, withValue } from './decoder.ts';
import { pagesOfLog, recordsUntil } from './follow.ts';
import type { LongPolls } from './long-polls.ts';
import type { Message } from './message.ts';
import type { FetchPage, PageFetcher } from './page-fetcher.ts';
import { MAX_LIMIT, Position, recordIdOf } from './position.ts';
import type { Sender } from './sender.ts';
import type { WorkOptions } from './work.ts';

/** Options of every call that changes a log. */
export interface FenceOptions {
  /**
   * The number that `acquire` gave this writer.
   * @defaultValue none; a change without a fence is refused once any writer has acquired the log
   */
  readonly fence?: number;
  /**
   * The last record that the caller has seen, in this log or in another. To name another log, pass
   * `{ log, logId, index }`. The change is rejected with LOG_DELETED if a restore has lost the record or the record's
   * log was deleted, because indexes can then be reused. A record that was merely trimmed is accepted.
   */
  readonly basedOn?: RecordPlace | RecordId;
}

/** Options of `append` and `appendBatch`. */
export interface AppendOptions extends FenceOptions {
  /**
   * Appends only if the record, or the first record of a batch, would get this index. Otherwise the call rejects with
   * INDEX_TAKEN, and the error's `nextIndex` is the log's next index.
   * @defaultValue any index
   */
  readonly at?: number;
  /**
   * A cursor to set atomically with the append. The call rejects with CURSOR_MOVED if:
   * - `cursor.from` is given, and differs from the stored position;
   * - `cursor.from` is not given, and the new position is not after the stored one.
   */
  readonly cursor?: CursorMove;
}

/** Options of `read`. */
export interface ReadOptions {
  /**
   * Index of the first record that is wanted.
   * @defaultValue `firstIndex`
   */
  readonly from?: number;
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
  /**
   * Maximum number of records.
   * @defaultValue all
   */
  readonly limit?: number;
}

/** Options of `follow`. */
export interface FollowOptions extends Pick<ReadOptions, 'from' | 'after' | 'since'> {
  /** Ends the iteration, without an error. */
  readonly signal?: AbortSignal;
}

/** The objects through which all logs of one `NamedLogs` reach the cluster. */
export interface Access {
  readonly service: LogService;
  readonly sender: Sender;
  readonly follows: LongPolls;
  readonly pages: PageFetcher;
  /** Lets only one suspect (a record that may have crashed its last consumer) be handled at a time. */
  readonly suspects: Semaphore;
  read(query: Uint8Array, options?: CallOptions): Promise<Uint8Array>;
}

const LOG_NAME = matching('1 to 200 characters of ASCII without spaces', NAME);
const POSITION = integer(0);
const CURSOR_RULES = { name: required(LOG_NAME), position: required(POSITION) };
const checkCursor = optionsCheck<Cursor>(CURSOR_RULES);
const checkCursorMove = optionsCheck<CursorMove>({ ...CURSOR_RULES, from: POSITION });
const checkRetention = optionsCheck<Retention>({ maxAgeMillis: integer(1), maxBytes: integer(1) });
const RECORD = rule('a record, or its logId and index', (value) => typeof value === 'object');
const FENCE_RULES = { fence: integer(0), basedOn: RECORD };
const checkFenceOptions = optionsCheck<FenceOptions>(FENCE_RULES);
const checkAppendOptions = optionsCheck<AppendOptions>({
  at: INDEX,
  ...FENCE_RULES,
  cursor: nested(checkCursorMove),
});
const checkReadOptions = optionsCheck<ReadOptions>({
  from: INDEX,
  after: RECORD,
  since: TIME,
  limit: integer(1, MAX_LIMIT),
});
const checkFollowOptions = optionsCheck<FollowOptions>({
  from: INDEX,
  after: RECORD,
  since: TIME,
  signal: SIGNAL,
});

/** One log of `NamedLogs`. Indexes start at 1 and have no gaps. */
export class NamedLog<Value = Uint8Array> {
  /** Up to 200 ASCII characters, without spaces. */
  readonly name: string;
  readonly #access: Access;
  readonly #decode: Decoder<Value>;

  /** @internal */
  constructor(name: string, access: Access, decode: Decoder<Value>) {
    checkArgument('name', name, LOG_NAME);
    this.name = name;
    this.#access = access;
    this.#decode = decode;
  }

  /**
   * Appends one record of 16 MiB at most, and resolves with its index once a quorum of scribes has fsynced it. The
   * bytes are copied before the call returns.
   * @example const index = await orders.append(Buffer.from('created'), { at: 1 });
   * @throws INDEX_TAKEN, CURSOR_MOVED, FENCED, LOG_DELETED, FULL, TOO_LARGE, BAD_OPTION, MEMORY_FULL, NO_QUORUM,
   * HALTED, STATE_MACHINE_FAILED, SESSION_EXPIRED, DEADLINE_BEFORE_SEND, DEADLINE_EXCEEDED, CLOSED.
   */
  append(bytes: Uint8Array, options?: AppendOptions): Promise<number> {
    if (Array.isArray(bytes)) return Promise.reject(badOption('append takes one record; use appendBatch'));
    return this.#append([bytes], options);
  }

  /**
   * Appends several records atomically, and resolves with the index of the first one. Their total size must not exceed
   * 17 MiB, counting 12 extra bytes per record. An empty batch only checks `at` and `fence`, and sets `cursor`.
   * @example const first = await orders.appendBatch([Buffer.from('paid'), Buffer.from('shipped')]);
   * @throws INDEX_TAKEN, CURSOR_MOVED, FENCED, LOG_DELETED, FULL, TOO_LARGE, BAD_OPTION, MEMORY_FULL, NO_QUORUM,
   * HALTED, STATE_MACHINE_FAILED, SESSION_EXPIRED, DEADLINE_BEFORE_SEND, DEADLINE_EXCEEDED, CLOSED.
   */
  appendBatch(records: readonly Uint8Array[], options?: AppendOptions): Promise<number> {
    try {
      if (!Array.isArray(records)) throw badOption('a batch must be an array of records');
      // Copy the array, since the caller may change it. The copy also turns the holes of a sparse array into
      // `undefined`, so that the check in `#append` does not skip them.
      return this.#append([...records], options);
    } catch (error) {
      return Promise.reject(error);
    }
  }

  #append(records: readonly Uint8Array[], options: AppendOptions = {}): Promise<number> {
    // This method is not `async`, because a second promise for each append measurably lowers throughput.
    try {
      checkAppendOptions(options);
      const { at = 0, fence = 0, cursor = null, basedOn } = options;
      if (!records.every(isBytes))
        throw badOption('a record must be a Uint8Array, such as Buffer.from(text), and must not be detached');
      const append = { kind: OPERATION.append, log: this.name, at, fence, cursor, records };
      return this.#access.sender.ask(
        basedOn === undefined ? append : { basedOn: recordIdOf(basedOn, this.name), ...append },
      );
    } catch (error) {
      return Promise.reject(error);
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
    return this.#access.sender.ask({ kind: OPERATION.acquire, log: this.name });
  }

  /**
   * Stores a reader's position under a name. `status` returns all cursors. Position 0 removes the cursor.
   * @example await orders.setCursor('mailer', 3);
   * @throws FULL if there would be too many logs, or more than 1,000 cursors in this log; FENCED, LOG_DELETED,
   * BAD_OPTION, NO_QUORUM, HALTED, STATE_MACHINE_FAILED, SESSION_EXPIRED, DEADLINE_BEFORE_SEND, DEADLINE_EXCEEDED,
   * CLOSED.
   */
  async setCursor(name: string, position: number, options: FenceOptions = {}): Promise<void> {
    const cursor = { name, position };
    checkCursor(cursor);
    await this.#access.sender.ask({ kind: OPERATION.setCursor, cursor, ...fenced(this.name, options) });
  }

  /**
   * Drops the records up to and including `index`, which frees their space. An index above `lastIndex` drops all.
   * @example await orders.truncatePrefix(100);
   * @throws FENCED, LOG_DELETED, BAD_OPTION, NO_QUORUM, HALTED, STATE_MACHINE_FAILED, SESSION_EXPIRED,
   * DEADLINE_BEFORE_SEND, DEADLINE_EXCEEDED, CLOSED.
   */
  async truncatePrefix(index: number, options: FenceOptions = {}): Promise<void> {
    checkArgument('index', index, POSITION);
    await this.#access.sender.ask({ kind: OPERATION.truncatePrefix, upTo: index, ...fenced(this.name, options) });
  }

  /**
   * Sets the age, the size, or both, beyond which old records are dropped. Replaces the log's previous retention; `{}`
   * keeps all records. `status` shows the current retention.
   * @example await orders.setRetention({ maxAgeMillis: 7 * 86_400_000, maxBytes: 2 ** 30 });
   * @throws FENCED, LOG_DELETED, FULL, BAD_OPTION, NO_QUORUM, HALTED, STATE_MACHINE_FAILED, SESSION_EXPIRED,
   * DEADLINE_BEFORE_SEND, DEADLINE_EXCEEDED, CLOSED.
   */
  async setRetention(retention: Retention, options: FenceOptions = {}): Promise<void> {
    checkRetention(retention);
    await this.#access.sender.ask({ kind: TIER_OPERATION.setRetention, retention, ...fenced(this.name, options) });
  }

  /**
   * Removes the log with its fence, cursors and groups. If something is appended later, its indexes begin at 1 again.
   * @example await orders.delete();
   * @throws FENCED, LOG_DELETED, BAD_OPTION, NO_QUORUM, HALTED, STATE_MACHINE_FAILED, SESSION_EXPIRED,
   * DEADLINE_BEFORE_SEND, DEADLINE_EXCEEDED, CLOSED.
   */
  async delete(options: FenceOptions = {}): Promise<void> {
    await this.#access.sender.ask({ kind: OPERATION.delete, ...fenced(this.name, options) });
  }

  /**
   * Returns the consumer group of that name, whose consumers share this log's records. Does not contact the cluster.
   * @example const mail = orders.group('mail', { ackMillis: 60_000, maxDeliveries: 5, deadLetter: 'failed' });
   * @throws BAD_OPTION.
   */
  group(name: string, options: GroupOptions = {}): ConsumerGroup<Value> {
    return new ConsumerGroup(this.name, name, options, this.#access, this.#decode);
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
   * The names of the log's consumer groups.
   * @example for (const name of await orders.groups()) console.log(name, await orders.group(name).status());
   * @throws NO_QUORUM, HALTED, DEADLINE_BEFORE_SEND, DEADLINE_EXCEEDED, CLOSED.
   */
  async groups(): Promise<readonly string[]> {
    return NAMES.decode(await this.#access.read(GROUP_NAMES_QUERY.encode(this.name)));
  }

  /**
   * Resolves with the indexes, fence and cursors of the log. A log that was never written to is reported as empty.
   * @example const { firstIndex, lastIndex, cursors } = await orders.status();
   * @throws NO_QUORUM, HALTED, DEADLINE_BEFORE_SEND, DEADLINE_EXCEEDED, CLOSED.
   */
  async status(): Promise<LogStatus> {
    return LOG_STATUS.decode(await this.#access.read(STATUS_QUERY.encode(this.name)));
  }

  /**
   * Yields records in order, up to the end that the log had when the read began. Fetches 1 to 4 MiB at a time, and a
   * long read prefetches the next part. Each fetch is linearizable.
   * @example for await (const { index, bytes } of orders.read({ from: 2, limit: 10 })) console.log(index, bytes);
   * @throws RANGE_GONE if the next record was dropped; LOG_DELETED if the log is deleted, or a restore has lost the
   * record `after`; BEYOND_TAIL if `from` is above `lastIndex + 1`; BAD_OPTION, NO_QUORUM, HALTED,
   * DEADLINE_BEFORE_SEND, DEADLINE_EXCEEDED, CLOSED.
   */
  async *read(options: ReadOptions = {}): AsyncGenerator<RecordOf<Value>, void> {
    checkReadOptions(options);
    const fetchPage = this.#access.pages.forReader(this.#access.read);
    for await (const records of pagesUpToEnd(fetchPage, positionIn(this.name, options), options.limit ?? MAX_LIMIT))
      for (const record of records) yield withValue(record, this.#decode);
  }

  /**
   * Yields records in order and waits for new ones. Ends when `signal` is aborted, or after the last record of a log
   * that was closed as an HTTP stream. The worker sends a record as soon as it has applied it. The iteration survives
   * elections and the loss of workers. The log need not exist yet.
   * @example for await (const { index, bytes } of orders.follow({ from: 2, signal })) console.log(index, bytes);
   * @throws RANGE_GONE if the next record was dropped; LOG_DELETED if the log is deleted, or a restore has lost the
   * record `after`; BEYOND_TAIL if `from` is above `lastIndex + 1`; BAD_OPTION, CLOSED.
   */
  async *follow(options: FollowOptions = {}): AsyncGenerator<RecordOf<Value>, void> {
    checkFollowOptions(options);
    const position = positionIn(this.name, options);
    const records = recordsUntil(this.#access.service, options.signal, (signal) =>
      pagesOfLog(this.#access.follows, this.#access.pages, position, signal),
    );
    for await (const record of records) yield withValue(record, this.#decode);
  }
}

function fenced(log: string, options: FenceOptions): Fenced {
  checkFenceOptions(options);
  const { fence = 0, basedOn } = options;
  return basedOn === undefined ? { log, fence } : { log, fence, basedOn: recordIdOf(basedOn, log) };
}

function positionIn(log: string, { from = 0, after, since = 0 }: ReadOptions): Position {
  if (after === undefined) return new Position(log, from, Number(since));
  if (from !== 0) throw badOption('the options `from` and `after` cannot be combined');
  const { log: named, logId, index } = recordIdOf(after, log);
  if (named !== log) throw badOption(`the option \`after\` must be a record of the log ${log}, not of ${named}`);
  return new Position(log, index + 1, Number(since), logId);
}

const badOption = (message: string): ScriptoriumError => new ScriptoriumError('BAD_OPTION', message);

/**
 * Yields up to `limit` records of one log, a page at a time. Stops at the end that the log had when the first page was
 * fetched. From the second page on, the next page is prefetched while the reader uses the current page. So a reader
 * holds at most two pages.
 */
async function* pagesUpToEnd(
  fetchPage: FetchPage,
  position: Position,
  limit: number,
): AsyncGenerator<readonly LogRecord[], void> {
  let left = limit;
  let end = Number.POSITIVE_INFINITY;
  const hasMore = (): boolean => left > 0 && position.from < end;
  const ask = (): Promise<Page> => fetchPage(position.query(0, left));
  let ahead: Promise<Page | null> | null = null;
  for (let pages = 1; hasMore(); pages++) {
    const page = (await ahead) ?? (await ask());
    position.pass(page);
    left -= page.records.length;
    end = Math.min(end, page.nextIndex);
    // Ignore a failed prefetch. The page is fetched again when it is needed, and the fault may be gone by then.
    ahead = pages > 1 && hasMore() ? ask().catch(() => null) : null;
    yield page.records;
  }
}
