/**
 * Durable log for one process. One directory holds up to 65,536 numbered logs. They share one journal, so that their
 * appends share disk writes. The methods of `DurableLog` itself use log 0.
 */
import { isScriptoriumError, ScriptoriumError } from '../errors.ts';
import { Journal } from './journal.ts';
import type { JournalOptions, JournalStats, RecoveryReport } from './journal-types.ts';
import { LogCountLimit } from './log-count-limit.ts';
import { type AppendOptions, LogGroup } from './log-group.ts';
import type { LogEntry, ReadOptions } from './log-reader.ts';
import { retry } from './retry.ts';
import { TickCommit } from './tick-commit.ts';

export interface DurableLogOptions
  extends Omit<JournalOptions, 'identity' | 'maxPendingBytes' | 'onDurable' | 'onFailure' | 'onBlockedOnSpace'> {
  /** Create the log if the directory is absent or empty. If false (default), opening rejects with NOT_FORMATTED. */
  readonly create?: boolean;
  /** Maximum bytes waiting for the disk. Further appends reject with OVERLOADED. Default 64 MiB, from 4 to 512 MiB. */
  readonly maxPendingBytes?: number;
}

export interface DurableLogStats extends JournalStats {
  /** Bytes of entries that are appended but not durable yet. */
  readonly pendingBytes: number;
}

/** Owner name stored in the files of a `DurableLog`. Files of another owner, such as a scribe, are refused. */
const OWNER = 'durable-log';
const MEBIBYTE = 1024 * 1024;

export class DurableLog {
  readonly report: RecoveryReport;
  readonly #journal: Journal;
  readonly #commit: TickCommit;
  readonly #logLimit: LogCountLimit;
  readonly #groups: Map<number, LogGroup>;
  readonly #main: LogGroup;
  #closing: Promise<void> | null = null;

  private constructor(journal: Journal, commit: TickCommit, groups: Map<number, LogGroup>) {
    this.report = journal.report;
    this.#journal = journal;
    this.#commit = commit;
    this.#logLimit = new LogCountLimit(journal.groups().length);
    this.#groups = groups;
    this.#main = this.group(0);
  }

  /**
   * Locks the directory and recovers its logs. If the call rejects, the directory is unchanged. Errors include
   * NOT_FORMATTED, NOT_EMPTY, LOCKED, CORRUPT, UNCERTAIN_TAIL, and WRONG_IDENTITY if the directory belongs to a scribe.
   */
  static async open(options: DurableLogOptions): Promise<DurableLog> {
    const { create = false, maxPendingBytes = 64 * MEBIBYTE, ...rest } = options;
    if (!(maxPendingBytes >= 4 * MEBIBYTE && maxPendingBytes <= 512 * MEBIBYTE)) {
      throw new ScriptoriumError('BAD_OPTION', 'maxPendingBytes must be from 4 MiB to 512 MiB');
    }
    const commit = new TickCommit(() => journal, maxPendingBytes);
    const groups = new Map<number, LogGroup>();
    const journalOptions: JournalOptions = {
      ...rest,
      identity: { scribeId: OWNER },
      // Twice the user's limit leaves room for headers, which the journal also counts as bytes waiting for the disk.
      maxPendingBytes: maxPendingBytes * 2,
      onDurable: (ticket) => commit.durable(ticket),
      onBlockedOnSpace: (shortage) => commit.strand(shortage),
      onFailure: (error) => {
        commit.fail(error);
        for (const group of groups.values()) group.wakeReaders();
      },
    };
    const journal: Journal = await retry(() => (create ? openOrCreate(journalOptions) : Journal.open(journalOptions)));
    return new DurableLog(journal, commit, groups);
  }

  /**
   * Returns the log with this number (0 or higher). The first append creates the log. A directory holds up to 65,536
   * logs. An emptied log still counts towards this limit, so reuse emptied logs.
   */
  group(number: number): LogGroup {
    const known = this.#groups.get(number);
    if (known !== undefined) return known;
    const group = new LogGroup(number, this.#journal, this.#commit, this.#logLimit);
    this.#groups.set(number, group);
    return group;
  }

  /** Numbers of all logs that have ever had an entry, in ascending order. Emptied logs are included. */
  groups(): number[] {
    return this.#journal.groups();
  }

  get firstIndex(): number {
    return this.#main.firstIndex;
  }

  get lastIndex(): number {
    return this.#main.lastIndex;
  }

  append(entry: Uint8Array, options?: AppendOptions): Promise<number> {
    return this.#main.append(entry, options);
  }

  appendBatch(entries: readonly Uint8Array[], options?: AppendOptions): Promise<number> {
    return this.#main.appendBatch(entries, options);
  }

  read(options?: ReadOptions): AsyncGenerator<LogEntry, void, undefined> {
    return this.#main.read(options);
  }

  truncatePrefix(index: number): Promise<void> {
    return this.#main.truncatePrefix(index);
  }

  stats(): DurableLogStats {
    return { ...this.#journal.stats(), pendingBytes: this.#commit.pendingBytes };
  }

  /** Waits until all entries are durable, ends live reads and unlocks the directory. Rejects if the journal failed. */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #close(): Promise<void> {
    this.#commit.stop(new ScriptoriumError('CLOSED', 'the log was closed'));
    try {
      await this.#journal.close();
    } finally {
      for (const group of this.#groups.values()) group.wakeReaders();
    }
  }
}

async function openOrCreate(options: JournalOptions): Promise<Journal> {
  try {
    return await Journal.open(options);
  } catch (error) {
    if (!isScriptoriumError(error) || error.code !== 'NOT_FORMATTED') throw error;
  }
  const { directory, segmentBytes, allowBuffered } = options;
  await Journal.format({
    directory,
    identity: { scribeId: OWNER },
    ...(segmentBytes === undefined ? {} : { segmentBytes }),
    ...(allowBuffered === undefined ? {} : { allowBuffered }),
  });
  return Journal.open(options);
}
