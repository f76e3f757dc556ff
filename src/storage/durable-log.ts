/**
 * `DurableLog`, the storage engine as a library for one process, without a cluster.
 *
 * All storage in this folder rests on the native journal (journal.ts), which keeps many numbered logs in one directory
 * and writes them in shared group commits. A scribe uses the journal directly, and stores its blobs beside it (blobs/).
 * `DurableLog` adds an API with promises on top of the journal:
 *
 * - This file opens and closes the journal.
 * - sublog.ts changes one log, and log-reader.ts reads it. They share the state in log-state.ts.
 * - tick-commit.ts batches the appends to all logs, and resolves their promises when they are durable.
 * - change-order.ts makes changes wait for room, and fails those behind a refused change.
 * - last-batch.ts keeps the batch that `get` has read last.
 * - log-snapshots.ts stores the snapshot of a log in a second, hidden log.
 * - reclaimer.ts returns the space of dropped entries to a disk that is nearly full.
 * - read-only-log.ts reads a directory while another process writes to it.
 * - journal-tools.ts inspects and repairs a directory.
 */

import { mkdir, realpath } from 'node:fs/promises';
import { dirname } from 'node:path';
import { isScriptoriumError } from '../base/errors.ts';
import { BOOLEAN, checkArgument, FUNCTION, integer, NUMBER, optionsCheck, required, TEXT } from '../base/options.ts';
import { retry } from '../base/shortage.ts';
import { syncFolderIfSupported } from './blobs/new-file.ts';
import { ChangeQueue, closed } from './change-order.ts';
import { codeOf, making } from './file-errors.ts';
import { Journal } from './journal.ts';
import {
  DURABLE_LOG_OWNER,
  type DurableLogOptions,
  type JournalOptions,
  type JournalStats,
  type RecoveryReport,
  WRITE_RULES,
} from './journal-types.ts';
import { LastBatch } from './last-batch.ts';
import { asUserSees, isHidden, LOG_NUMBER, visibleLogs } from './log-snapshots.ts';
import { ReadOnlyLog } from './read-only-log.ts';
import { Reclaimer } from './reclaimer.ts';
import { discardUnfinished, LogCountLimit, type SharedParts, Sublog } from './sublog.ts';
import { TickCommit } from './tick-commit.ts';

/** Statistics on what a `DurableLog` has written since it was opened, and on the capabilities of its disk. */
export interface DurableLogStats extends JournalStats {
  /** Bytes that are appended but not durable yet, including headers and the appends that wait for room. */
  readonly pendingBytes: number;
}

const MEBIBYTE = 1024 * 1024;

const checkReadOnlyOptions = optionsCheck<Pick<DurableLogOptions, 'directory'>>({ directory: required(TEXT) });
const checkOptions = optionsCheck<DurableLogOptions>({
  ...WRITE_RULES,
  directory: required(TEXT),
  create: BOOLEAN,
  segmentBytes: NUMBER,
  freeSegments: NUMBER,
  maxPendingBytes: integer(4 * MEBIBYTE, 512 * MEBIBYTE),
  allowBuffered: BOOLEAN,
  scrubBytesPerSecond: NUMBER,
  onDamage: FUNCTION,
  onSpace: FUNCTION,
  onWaiting: FUNCTION,
});

/**
 * A durable log for one process. Its directory holds up to 65,536 numbered logs, whose appends share disk writes. This
 * object is log 0; `sublog` gives the others.
 */
export class DurableLog extends Sublog {
  /** What recovery found in the directory. */
  readonly report: RecoveryReport;
  readonly #parts: SharedParts;
  readonly #sublogs: Map<number, Sublog>;
  #closing: Promise<void> | null = null;

  private constructor(parts: SharedParts, sublogs: Map<number, Sublog>) {
    super(0, parts);
    this.report = parts.journal.report;
    this.#parts = parts;
    this.#sublogs = sublogs.set(0, this);
  }

  /**
   * Locks the directory and recovers its logs. If the call rejects, the directory is unchanged.
   * @example const log = await DurableLog.open({ directory: './orders', create: true });
   * @throws BAD_OPTION, NOT_FORMATTED, NOT_EMPTY, LOCKED, CORRUPT, UNCERTAIN_TAIL, UNSUPPORTED_FORMAT, NO_DIRECT_IO,
   * NO_SPACE, READ_ONLY, IO_ERROR; WRONG_IDENTITY if the directory belongs to a scribe.
   */
  static async open(options: DurableLogOptions): Promise<DurableLog> {
    checkOptions(options);
    const { create = false, maxPendingBytes = 64 * MEBIBYTE, ...rest } = options;
    const commit = new TickCommit(() => journal, maxPendingBytes);
    const queue = new ChangeQueue(commit);
    const sublogs = new Map<number, Sublog>();
    const journalOptions: JournalOptions = {
      ...rest,
      identity: { scribeId: DURABLE_LOG_OWNER },
      isExtended: true,
      keepsReserve: true,
      // `queue` enforces the user's limit by waiting. The journal would refuse, so it gets the highest limit there is.
      maxPendingBytes: 1024 * MEBIBYTE,
      onDamage: (range) => rest.onDamage?.(asUserSees(range)),
      onDurable: (writeSequence) => {
        commit.durable(writeSequence);
        queue.advance();
      },
      onBlockedOnSpace: (shortage) => {
        commit.rejectBlocked(shortage);
        queue.advance();
      },
      onFailure: (error) => {
        commit.fail(error);
        queue.advance();
        for (const sublog of sublogs.values()) sublog.wakeReaders();
      },
    };
    const journal: Journal = await retry(() => (create ? openOrCreate(journalOptions) : Journal.open(journalOptions)));
    const hidden = journal.sublogs().filter(isHidden);
    await Promise.all(hidden.map((sublog) => discardUnfinished(journal, commit, sublog)));
    const reclaimer = new Reclaimer(journal, commit, options.directory);
    reclaimer.dropped(); // the previous process may have ended before the space of its last drop had come back
    const logLimit = new LogCountLimit(journal.sublogs());
    return new DurableLog({ journal, commit, queue, logLimit, reclaimer }, sublogs);
  }

  /**
   * Opens a directory for reading, even while another process writes there. Takes no lock and writes nothing. The
   * result has every entry that was acknowledged before this call, and no entry that is not durable.
   * @example await using log = await DurableLog.openReadOnly({ directory: './orders' });
   * @throws BAD_OPTION, NOT_FORMATTED, WRONG_IDENTITY, CORRUPT, UNCERTAIN_TAIL, UNSUPPORTED_FORMAT, IO_ERROR;
   * OVERLOADED if the writer replaces segments faster than they can be read.
   */
  static async openReadOnly(options: Pick<DurableLogOptions, 'directory'>): Promise<ReadOnlyLog> {
    checkReadOnlyOptions(options);
    return retry(() => ReadOnlyLog.open(options.directory));
  }

  /**
   * Returns the log with this number, from 0 to 2^52 - 1. The first append creates the log. A directory can have 65,536
   * logs, and a log with a snapshot counts as two. A log still counts after it is emptied, so reuse emptied logs.
   * @example await log.sublog(7).append(Buffer.from('order 1'));
   * @throws BAD_OPTION.
   */
  sublog(number: number): Sublog {
    const known = this.#sublogs.get(number);
    if (known !== undefined) return known;
    checkArgument('number', number, LOG_NUMBER);
    const sublog = new Sublog(number, this.#parts);
    this.#sublogs.set(number, sublog);
    return sublog;
  }

  /**
   * Numbers of all logs in ascending order, including those whose entries were all dropped.
   * @example for (const number of log.sublogs()) console.log(log.sublog(number).lastIndex);
   */
  sublogs(): number[] {
    return visibleLogs(this.#parts.journal.sublogs());
  }

  /**
   * Returns statistics for all logs of the directory together, since it was opened.
   * @example const { syncs, pendingBytes } = log.stats();
   */
  stats(): DurableLogStats {
    const { journal, commit, queue } = this.#parts;
    return { ...journal.stats(), pendingBytes: commit.pendingBytes + queue.waitingBytes };
  }

  /**
   * Waits until all earlier changes are durable, including those that wait for room. Then ends all iterations of
   * `follow()`, and unlocks the directory. A snapshot that is not saved yet fails with CLOSED.
   * @example await log.close();
   * @throws JOURNAL_FAILED if a write has failed.
   */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #close(): Promise<void> {
    const { journal, commit, queue } = this.#parts;
    try {
      await new Promise<void>((resolve) =>
        queue.close(() => {
          commit.stop(closed());
          LastBatch.of(journal).close();
          resolve(journal.close());
        }),
      );
    } finally {
      for (const sublog of this.#sublogs.values()) sublog.wakeReaders();
    }
  }
}

/**
 * Creates the parents of `directory` and makes them durable. Existing parents are synced too, because an earlier
 * process may have created them and crashed before syncing them.
 */
async function makeParents(directory: string): Promise<void> {
  await mkdir(dirname(directory), { recursive: true, mode: 0o750 });
  for (let path = await realpath(dirname(directory)); path !== dirname(path); path = dirname(path)) {
    await syncFolderIfSupported(dirname(path)).catch((error: unknown) => {
      if (!['EACCES', 'EPERM', 'EROFS'].includes(codeOf(error))) throw error;
    });
  }
}

async function openOrCreate(options: JournalOptions): Promise<Journal> {
  try {
    return await Journal.open(options);
  } catch (error) {
    if (!isScriptoriumError(error) || error.code !== 'NOT_FORMATTED') throw error;
  }
  const { directory, segmentBytes, allowBuffered } = options;
  await making(directory, makeParents(directory));
  await Journal.format({
    directory,
    identity: { scribeId: DURABLE_LOG_OWNER },
    startsSmall: true,
    ...(segmentBytes === undefined ? {} : { segmentBytes }),
    ...(allowBuffered === undefined ? {} : { allowBuffered }),
  });
  return Journal.open(options);
}
