/** Appends to one numbered log of a directory, and reads it. */
import { types } from 'node:util';
import { ScriptoriumError } from '../base/errors.ts';
import { checkArgument, INDEX, integer, optionsCheck, SIGNAL } from '../base/options.ts';
import { MAX_BATCH_BYTES, MAX_ENTRY_BYTES } from '../core/limits.ts';
import { BATCH_HEADER_BYTES, BatchCursor } from '../wire/batch/batch.ts';
import { checkEncodedSize, countEncoded } from '../wire/batch/encoded-records.ts';
import { ENTRY_HEADER_BYTES } from '../wire/batch/entries.ts';
import type { Journal } from './journal.ts';
import { type Appender, TERM, type TickCommit } from './tick-commit.ts';

/** Options of `append`, `appendBatch` and `appendEncoded`. */
export interface AppendOptions {
  /**
   * Appends only if the entry, or the first of a batch, gets this index. Otherwise rejects with INDEX_TAKEN and
   * `nextIndex` in the error. So of several callers that decide by what they have read, only the first one succeeds.
   * @defaultValue any index
   */
  readonly at?: number;
  /**
   * An abort ends the wait with the error ABORTED. The entry may still become durable.
   * @defaultValue none
   */
  readonly signal?: AbortSignal;
}

/** Options of `read`. */
export interface ReadOptions {
  /**
   * Index of the first entry that is wanted.
   * @defaultValue `firstIndex`
   */
  readonly from?: number;
  /**
   * Maximum number of entries.
   * @defaultValue all
   */
  readonly limit?: number;
}

/** Options of `follow`. */
export interface FollowOptions extends Pick<ReadOptions, 'from'> {
  /**
   * Ends the iteration, without an error.
   * @defaultValue none
   */
  readonly signal?: AbortSignal;
}

const checkAppendOptions = optionsCheck<AppendOptions>({ at: INDEX, signal: SIGNAL });
const checkReadOptions = optionsCheck<ReadOptions>({ from: INDEX, limit: integer(1) });
const checkFollowOptions = optionsCheck<FollowOptions>({ from: INDEX, signal: SIGNAL });
const LAST_DROPPED = integer(0);

/** Maximum number of logs in one directory; must equal `kMaxSublogs` in native/index/log_index.h. */
const MAX_LOGS = 65_536;

/**
 * Limits the number of logs in one directory, because each segment file starts with the state of all logs. An emptied
 * log still counts, because the directory must remember its next index. The limit is checked before an append joins a
 * shared disk write, so only the append to the new log fails.
 */
export class LogCountLimit {
  #taken: number;

  constructor(taken: number) {
    this.#taken = taken;
  }

  take(sublog: number): ScriptoriumError | null {
    if (this.#taken >= MAX_LOGS) {
      return new ScriptoriumError(
        'TOO_MANY_LOGS',
        `no place for log ${sublog}: the directory has ${MAX_LOGS} logs; append to one that was emptied, or use another directory`,
      );
    }
    this.#taken += 1;
    return null;
  }
}

/** What `read` and `follow` yield. */
export interface LogEntry {
  readonly index: number;
  /** Bytes of the entry, as a view of a larger buffer. Copy the bytes if the rest of the buffer should be freed. */
  readonly bytes: Uint8Array;
}

export interface ReadSource {
  lastIndex(): number;
  /** The error with which the log refuses appends; null while the log accepts appends. */
  refusal(): ScriptoriumError | null;
  grown(signal: AbortSignal | undefined): Promise<void>;
  readBatches(fromIndex: number, maxBytes: number): Promise<Uint8Array>;
}

const FIRST_CHUNK_BYTES = 64 * 1024;
const MAX_CHUNK_BYTES = 1024 * 1024;

/**
 * Reads durable entries in chunks, which grow: one entry is read quickly, and so is a whole log. Yields the entries `from`
 * to `last`. If `last` is null, waits for more until an abort, or until the log is closed.
 */
async function* readLog(
  source: ReadSource,
  from: number,
  last: number | null,
  signal?: AbortSignal,
): AsyncGenerator<LogEntry, void, undefined> {
  let next = from;
  let chunkBytes = FIRST_CHUNK_BYTES;
  while ((last === null || next <= last) && !signal?.aborted) {
    const refusal = source.refusal();
    if (last === null && refusal?.code === 'CLOSED') return;
    if (next > source.lastIndex()) {
      if (refusal !== null) throw refusal;
      await source.grown(signal);
      continue;
    }
    const cursor = new BatchCursor(await source.readBatches(next, chunkBytes));
    chunkBytes = Math.min(chunkBytes * 2, MAX_CHUNK_BYTES);
    for (let bytes = cursor.next(); bytes !== null; bytes = cursor.next()) {
      if (cursor.index < next) continue;
      if ((last !== null && cursor.index > last) || signal?.aborted) return;
      yield { index: cursor.index, bytes };
      next = cursor.index + 1;
    }
  }
}

/** Readers that wait for a log to change. */
class WaitingReaders {
  readonly #wakers = new Set<() => void>();

  /** Resolves when the log changes or `signal` is aborted. The caller must check which of the two happened. */
  wait(signal: AbortSignal | undefined): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        this.#wakers.delete(wake);
        signal?.removeEventListener('abort', wake);
        resolve();
      };
      this.#wakers.add(wake);
      signal?.addEventListener('abort', wake);
    });
  }

  wake(): void {
    if (this.#wakers.size === 0) return;
    for (const wake of [...this.#wakers]) wake();
  }
}

/** An abort signal ends the wait, but does not undo an append. */
function orAborted<T>(promise: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  if (signal === undefined) return promise;
  return new Promise((resolve, reject) => {
    const abort = (): void => {
      const message = 'the caller stopped waiting; the append may still become durable';
      reject(new ScriptoriumError('ABORTED', message, { cause: signal.reason }));
    };
    signal.addEventListener('abort', abort, { once: true });
    promise.then(resolve, reject).finally(() => signal.removeEventListener('abort', abort));
  });
}

/** One numbered log of a `DurableLog`. Indexes start at 1 and have no gaps. An entry is visible once it is durable. */
export class Sublog {
  readonly #sublog: number;
  readonly #journal: Journal;
  readonly #commit: TickCommit;
  readonly #logLimit: LogCountLimit;
  readonly #readers = new WaitingReaders();
  readonly #appender: Appender;
  #durableIndex: number;
  #startIndex: number;
  #placed: boolean;

  /** @internal */
  constructor(sublog: number, journal: Journal, commit: TickCommit, logLimit: LogCountLimit) {
    const { logStart, tail } = journal.sublog(sublog);
    this.#sublog = sublog;
    this.#journal = journal;
    this.#commit = commit;
    this.#logLimit = logLimit;
    this.#placed = tail.index > 0;
    this.#durableIndex = tail.index;
    this.#startIndex = logStart.index;
    this.#appender = {
      sublog,
      nextIndex: tail.index + 1,
      durableThrough: (index) => {
        this.#durableIndex = index;
        this.#readers.wake();
      },
    };
  }

  /** Index of the oldest entry that was not dropped; if there is none, of the next one. */
  get firstIndex(): number {
    return this.#startIndex + 1;
  }

  /** Index of the last durable entry, or `firstIndex - 1` if the log has no entry. */
  get lastIndex(): number {
    return this.#durableIndex;
  }

  /**
   * Appends one entry of at most 1 MiB, and resolves with its index once it is durable. Copies it before returning.
   * @example const index = await log.append(Buffer.from('order 1'));
   * @throws INDEX_TAKEN, TOO_LARGE, OVERLOADED, NO_SPACE, TOO_MANY_LOGS, JOURNAL_FAILED, DEADLINE_BEFORE_SEND, ABORTED,
   * BAD_OPTION, CLOSED. The error's `outcome` says whether the entry may still become durable.
   */
  append(bytes: Uint8Array, options?: AppendOptions): Promise<number> {
    try {
      if (Array.isArray(bytes)) throw new ScriptoriumError('BAD_OPTION', 'append takes one entry; use appendBatch');
      checkEntry(bytes);
      this.#checkConditions(options);
      this.#takePlace();
    } catch (refusal) {
      return Promise.reject(refusal); // not an async function, which would cost every append a second promise
    }
    return orAborted(this.#commit.append(this.#appender, bytes), options?.signal);
  }

  /**
   * Appends several entries, all or none, and resolves with the index of the first one. They must fit in 4 MiB,
   * together with a header of 56 bytes and 4 bytes for each.
   * @example const first = await log.appendBatch([Buffer.from('created'), Buffer.from('paid')], { at: 1 });
   * @throws BAD_OPTION for an empty array; INDEX_TAKEN, TOO_LARGE, OVERLOADED, NO_SPACE, TOO_MANY_LOGS, JOURNAL_FAILED,
   * DEADLINE_BEFORE_SEND, ABORTED, CLOSED.
   */
  async appendBatch(entries: readonly Uint8Array[], options?: AppendOptions): Promise<number> {
    if (!Array.isArray(entries) || entries.length === 0)
      throw new ScriptoriumError('BAD_OPTION', 'a batch must be an array of at least one entry');
    for (const entry of entries) checkEntry(entry);
    this.#checkConditions(options);
    let bytes = 0;
    for (const entry of entries) bytes += ENTRY_HEADER_BYTES + entry.length;
    if (bytes > MAX_BATCH_BYTES - BATCH_HEADER_BYTES) throw tooLarge('a batch', bytes, MAX_BATCH_BYTES);
    this.#takePlace();
    const last = await orAborted(this.#commit.appendBatch(this.#appender, entries, bytes), options?.signal);
    return last - entries.length + 1;
  }

  /**
   * Appends all entries in one buffer or none, and resolves with the first index. The buffer has each as a u32 length
   * (little-endian) and its bytes. This is the fastest way for small entries.
   * @example const first = await log.appendEncoded(Buffer.from('\x02\0\0\0hi\x03\0\0\0you'));
   * @throws BAD_OPTION if an entry is empty or the lengths do not add up to the buffer's; INDEX_TAKEN, TOO_LARGE,
   * OVERLOADED, NO_SPACE, TOO_MANY_LOGS, JOURNAL_FAILED, DEADLINE_BEFORE_SEND, ABORTED, CLOSED.
   */
  async appendEncoded(records: Uint8Array, options?: AppendOptions): Promise<number> {
    checkEncodedSize(records, MAX_BATCH_BYTES - BATCH_HEADER_BYTES);
    const count = countEncoded(records);
    this.#checkConditions(options);
    this.#takePlace();
    const last = await orAborted(this.#commit.appendSection(this.#appender, records, count), options?.signal);
    return last - count + 1;
  }

  /**
   * Yields entries in order, up to the one that is last at the time of the call.
   * @example for await (const { index, bytes } of log.read({ from: 2, limit: 10 })) console.log(index, bytes);
   * @throws RANGE_GONE if `from` was dropped; CORRUPT, IO_ERROR, BAD_OPTION, CLOSED.
   */
  read(options: ReadOptions = {}): AsyncGenerator<LogEntry, void, undefined> {
    checkReadOptions(options);
    const { from = this.firstIndex, limit = Number.POSITIVE_INFINITY } = options;
    return readLog(this.#source(), from, Math.min(this.#durableIndex, from + limit - 1));
  }

  /**
   * Yields entries in order and waits for new ones, until `signal` is aborted or the log is closed.
   * @example for await (const { index, bytes } of log.follow({ from: 2, signal })) console.log(index, bytes);
   * @throws RANGE_GONE if the next entry was dropped; CORRUPT, IO_ERROR, JOURNAL_FAILED, BAD_OPTION.
   */
  follow(options: FollowOptions = {}): AsyncGenerator<LogEntry, void, undefined> {
    checkFollowOptions(options);
    return readLog(this.#source(), options.from ?? this.firstIndex, null, options.signal);
  }

  #source(): ReadSource {
    return {
      lastIndex: () => this.#durableIndex,
      refusal: () => this.#commit.refusal,
      grown: (signal) => this.#readers.wait(signal),
      readBatches: (fromIndex, maxBytes) => this.#journal.read(this.#sublog, fromIndex, maxBytes),
    };
  }

  /**
   * Drops the entries up to and including `index`, and resolves when that is durable. Frees whole segment files.
   * @example await log.truncatePrefix(100); // firstIndex is now 101
   * @throws BEYOND_TAIL if `index` is above `lastIndex`; NO_SPACE, JOURNAL_FAILED, BAD_OPTION, CLOSED.
   */
  async truncatePrefix(index: number): Promise<void> {
    checkArgument('index', index, LAST_DROPPED);
    if (index > this.#durableIndex) {
      throw new ScriptoriumError('BEYOND_TAIL', `index ${index} is beyond the last durable one, ${this.#durableIndex}`);
    }
    if (this.#commit.refusal !== null) throw this.#commit.refusal;
    if (index <= this.#startIndex) return;
    // Pass earlier appends to the journal before the truncation, to keep the order of the calls.
    this.#commit.submit();
    const ticket = this.#journal.truncatePrefix(this.#sublog, index, TERM);
    this.#startIndex = index;
    await this.#commit.whenDurable(ticket);
  }

  #checkConditions(options: AppendOptions | undefined): void {
    if (options === undefined) return;
    checkAppendOptions(options);
    const { nextIndex } = this.#appender;
    const { at = nextIndex, signal } = options;
    if (at !== nextIndex)
      throw new ScriptoriumError('INDEX_TAKEN', `the next entry gets index ${nextIndex}, not ${at}`, { nextIndex });
    if (signal?.aborted === true)
      throw new ScriptoriumError('DEADLINE_BEFORE_SEND', 'the call was aborted before anything was appended');
  }

  #takePlace(): void {
    if (this.#placed) return;
    const refusal = this.#logLimit.take(this.#sublog);
    if (refusal !== null) throw refusal;
    this.#placed = true;
  }

  /**
   * Call this when the journal has failed or was closed, to wake the waiting readers.
   * @internal
   */
  wakeReaders(): void {
    this.#readers.wake();
  }
}

const tooLarge = (what: string, bytes: number, limit: number): ScriptoriumError =>
  new ScriptoriumError('TOO_LARGE', `${what} of ${bytes} bytes; the limit is ${limit}`);

function checkEntry(entry: unknown): void {
  if (!types.isUint8Array(entry)) throw new ScriptoriumError('BAD_OPTION', 'an entry must be a Uint8Array');
  if (entry.length > MAX_ENTRY_BYTES) throw tooLarge('an entry', entry.length, MAX_ENTRY_BYTES);
}
