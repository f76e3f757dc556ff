/** One numbered log in a directory. Indexes start at 1 without gaps. Entries are visible only when they are durable. */
import { types } from 'node:util';
import { MAX_BATCH_BYTES, MAX_ENTRY_BYTES } from '../core/limits.ts';
import { ScriptoriumError } from '../errors.ts';
import { BATCH_HEADER_BYTES } from '../wire/batch/batch.ts';
import { ENTRY_HEADER_BYTES } from '../wire/batch/entries.ts';
import type { Journal } from './journal.ts';
import type { LogCountLimit } from './log-count-limit.ts';
import { type LogEntry, type ReadOptions, readLog } from './log-reader.ts';
import { type Appender, TERM, type TickCommit } from './tick-commit.ts';
import { orAborted, WaitingReaders } from './waiting.ts';

export interface AppendOptions {
  /**
   * Appends only if the entry, or the first of a batch, gets this index. Otherwise rejects with INDEX_TAKEN. So of several
   * callers that decide by what they have read, only the first one is heard.
   */
  readonly at?: number;
  /** An abort ends the wait with the error ABORTED. The appended entry may still become durable. */
  readonly signal?: AbortSignal;
}

export class LogGroup {
  readonly group: number;
  readonly #journal: Journal;
  readonly #commit: TickCommit;
  readonly #logLimit: LogCountLimit;
  readonly #readers = new WaitingReaders();
  readonly #appender: Appender;
  #durableIndex: number;
  #startIndex: number;
  #placed: boolean;

  constructor(group: number, journal: Journal, commit: TickCommit, logLimit: LogCountLimit) {
    const { logStart, tail } = journal.group(group);
    this.group = group;
    this.#journal = journal;
    this.#commit = commit;
    this.#logLimit = logLimit;
    this.#placed = tail.index > 0;
    this.#durableIndex = tail.index;
    this.#startIndex = logStart.index;
    this.#appender = {
      group,
      nextIndex: tail.index + 1,
      durableThrough: (index) => {
        this.#durableIndex = index;
        this.#readers.wake();
      },
    };
  }

  get firstIndex(): number {
    return this.#startIndex + 1;
  }

  /** Index of the last durable entry, or `firstIndex - 1` if the log has no entry. */
  get lastIndex(): number {
    return this.#durableIndex;
  }

  /**
   * Appends one entry of at most 1 MiB. Resolves with the index of the entry once it is durable. Copies the entry
   * before returning. Rejects with TOO_LARGE, INDEX_TAKEN, OVERLOADED, NO_SPACE, TOO_MANY_LOGS, JOURNAL_FAILED, CLOSED
   * or ABORTED.
   * The `outcome` of the error tells whether the entry may still become durable.
   */
  append(entry: Uint8Array, options?: AppendOptions): Promise<number> {
    const refusal = checkEntry(entry) ?? this.#checkOptions(options) ?? this.#takePlace();
    if (refusal !== null) return Promise.reject(refusal);
    return orAborted(this.#commit.append(this.#appender, entry), options?.signal);
  }

  /**
   * Appends several entries, either all or none. Resolves with the index of the first entry. The entries must fit in a
   * batch of 4 MiB, which also holds a 56-byte header and 4 bytes per entry.
   */
  async appendBatch(entries: readonly Uint8Array[], options?: AppendOptions): Promise<number> {
    const refusal = checkEntries(entries) ?? this.#checkOptions(options);
    if (refusal !== null) throw refusal;
    let bytes = 0;
    for (const entry of entries) bytes += ENTRY_HEADER_BYTES + entry.length;
    if (bytes > MAX_BATCH_BYTES - BATCH_HEADER_BYTES) throw tooLarge('a batch', bytes, MAX_BATCH_BYTES);
    const noPlace = this.#takePlace();
    if (noPlace !== null) throw noPlace;
    const last = await orAborted(this.#commit.appendBatch(this.#appender, entries, bytes), options?.signal);
    return last - entries.length + 1;
  }

  /** Without `live`, ends at the entry that is last at the time of the call. Errors: RANGE_GONE, CORRUPT, ABORTED. */
  read(options: ReadOptions = {}): AsyncGenerator<LogEntry, void, undefined> {
    return readLog(
      {
        firstIndex: () => this.firstIndex,
        lastIndex: () => this.#durableIndex,
        refusal: () => this.#commit.refusal,
        grown: (signal) => this.#readers.wait(signal),
        readBatches: (fromIndex, maxBytes) => this.#journal.read(this.group, fromIndex, maxBytes),
      },
      options,
    );
  }

  /** Drops all entries up to `index`, which must be durable. Resolves when this is durable. Frees whole segment files. */
  async truncatePrefix(index: number): Promise<void> {
    if (!Number.isSafeInteger(index) || index < 0) {
      throw new ScriptoriumError('BAD_OPTION', `truncatePrefix: ${index} is not an index`);
    }
    if (index > this.#durableIndex) {
      throw new ScriptoriumError('BEYOND_TAIL', `index ${index} is beyond the last durable one, ${this.#durableIndex}`);
    }
    if (this.#commit.refusal !== null) throw this.#commit.refusal;
    if (index <= this.#startIndex) return;
    // Pass earlier appends to the journal before the truncation, to keep the order of the calls.
    this.#commit.submit();
    const ticket = this.#journal.truncatePrefix(this.group, index, TERM);
    this.#startIndex = index;
    await this.#commit.whenDurable(ticket);
  }

  #checkOptions({ at, signal }: AppendOptions = {}): ScriptoriumError | null {
    const { nextIndex } = this.#appender;
    if (at === undefined || at === nextIndex) return checkSignal(signal);
    return new ScriptoriumError('INDEX_TAKEN', `the next entry gets index ${nextIndex}, not ${at}`, { nextIndex });
  }

  #takePlace(): ScriptoriumError | null {
    if (this.#placed) return null;
    const refusal = this.#logLimit.take(this.group);
    this.#placed = refusal === null;
    return refusal;
  }

  /** Call this when the journal has failed or was closed, to wake the waiting readers. */
  wakeReaders(): void {
    this.#readers.wake();
  }
}

const tooLarge = (what: string, bytes: number, limit: number): ScriptoriumError =>
  new ScriptoriumError('TOO_LARGE', `${what} of ${bytes} bytes; the limit is ${limit}`);

function checkEntry(entry: unknown): ScriptoriumError | null {
  if (!types.isUint8Array(entry)) return new ScriptoriumError('BAD_OPTION', 'an entry must be a Uint8Array');
  return entry.length > MAX_ENTRY_BYTES ? tooLarge('an entry', entry.length, MAX_ENTRY_BYTES) : null;
}

function checkEntries(entries: readonly unknown[]): ScriptoriumError | null {
  if (!Array.isArray(entries) || entries.length === 0) {
    return new ScriptoriumError('BAD_OPTION', 'a batch must be an array of at least one entry');
  }
  for (const entry of entries) {
    const refusal = checkEntry(entry);
    if (refusal !== null) return refusal;
  }
  return null;
}

const checkSignal = (signal: AbortSignal | undefined): ScriptoriumError | null =>
  signal?.aborted === true
    ? new ScriptoriumError('DEADLINE_BEFORE_SEND', 'the call was aborted before anything was appended')
    : null;
