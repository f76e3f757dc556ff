/**
 * `DurableLog`, the storage engine as a library for one process, without a cluster.
 *
 * All storage in this folder rests on the native journal (journal.ts), which keeps many numbered logs in one directory
 * and writes them in shared group commits. A scribe uses the journal directly, and stores its blobs beside it (blobs/).
 * `DurableLog` adds an API with promises on top of the journal:
 *
 * - This file opens and closes the journal.
 * - sublog.ts changes one log, and log-reader.ts reads it. They share the state in log-state.ts.
 * - batch-reads.ts fetches batches for the readers of all logs (logs.ts).
 * - tick-commit.ts batches the appends to all logs, and resolves their promises when they are durable.
 * - change-order.ts makes changes wait for room, and fails those behind a refused change.
 * - log-snapshots.ts stores the snapshot of a log in a second, hidden log.
 * - kept-history.ts drops entries and old snapshots once no reader holds them (snapshot-holds.ts).
 * - reclaimer.ts returns the space of dropped entries to a disk that is nearly full.
 * - read-only-log.ts reads a directory while another process writes to it, through journal-view.ts.
 * - backup.ts copies a directory. journal-tools.ts inspects one, and repair.ts repairs it.
 */

import { resolve } from 'node:path';
import { isScriptoriumError, ScriptoriumError } from '../base/errors.ts';
import { BOOLEAN, checkArgument, FUNCTION, integer, NUMBER, optionsCheck, required, TEXT } from '../base/options.ts';
import { retry } from '../base/shortage.ts';
import { type BackupOptions, backUp, makeParents } from './backup.ts';
import { ChangeQueue } from './change-order.ts';
import { making } from './file-errors.ts';
import { Journal } from './journal.ts';
import {
  type DamagedRange,
  DURABLE_LOG_OWNER,
  type DurableLogOptions,
  type JournalOptions,
  type JournalStats,
  type RecoveryReport,
  WRITE_RULES,
} from './journal-types.ts';
import { JournalView } from './journal-view.ts';
import { closed } from './log.ts';
import { describeRange, type LostOptions, readAll, type SublogEntry, wayOutOfDamage } from './log-reader.ts';
import { asUserSees, isHidden, keepsHistory, LOG_NUMBER, visibleLogs } from './log-snapshots.ts';
import type { LogSource } from './log-source.ts';
import { Logs } from './logs.ts';
import { ReadOnlyLog } from './read-only-log.ts';
import { Reclaimer } from './reclaimer.ts';
import { discardUnfinished, LogCountLimit, type SharedParts, Sublog } from './sublog.ts';
import { TickCommit } from './tick-commit.ts';
import { warn } from './warn.ts';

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
  readonly #sublogs = new Map<number, Sublog>([[0, this]]);
  #closing: Promise<void> | null = null;
  /** Abandons the backups that are under way when the log is closed. */
  readonly #backups = new AbortController();

  private constructor(parts: SharedParts) {
    super(0, parts);
    this.report = parts.journal.report;
    this.#parts = parts;
  }

  /**
   * Locks the directory and recovers its logs. If the call rejects, the logs are unchanged.
   *
   * Of the older segment files, the call reads only the lists of their contents. So it finds damaged entries only in the
   * newest file, and then rejects with CORRUPT, unless `onDamage` is given. Damage elsewhere is found by the first read
   * of those entries, or by the background check.
   * @example const log = await DurableLog.open({ directory: './orders', create: true });
   * @throws BAD_OPTION, NOT_FORMATTED, NOT_EMPTY, LOCKED, CORRUPT, UNCERTAIN_TAIL, UNSUPPORTED_FORMAT, NO_DIRECT_IO,
   * NO_SPACE, READ_ONLY, IO_ERROR; WRONG_IDENTITY if the directory belongs to a scribe.
   */
  static async open(options: DurableLogOptions): Promise<DurableLog> {
    checkOptions(options);
    const { create = false, maxPendingBytes = 64 * MEBIBYTE, ...rest } = options;
    const commit = new TickCommit(() => journal, maxPendingBytes);
    const queue = new ChangeQueue(commit);
    const directory = resolve(options.directory);
    const logs = new Logs(sourceOf(directory, () => journal, commit, queue));
    const { onDamage = (range: DamagedRange) => warn(describeDamage(directory, range)) } = options;
    const journalOptions: JournalOptions = {
      ...rest,
      identity: { scribeId: DURABLE_LOG_OWNER },
      isExtended: true,
      keepsReserve: true,
      // `queue` enforces the user's limit by waiting. The journal would refuse, so it gets the highest limit there is.
      maxPendingBytes: 1024 * MEBIBYTE,
      onDamage: (range) => onDamage(asUserSees(range)),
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
        logs.wakeReaders();
      },
    };
    const journal: Journal = await retry(() => (create ? openOrCreate(journalOptions) : Journal.open(journalOptions)));
    try {
      for (const range of journal.recoveredDamage.map(asUserSees)) {
        if (options.onDamage === undefined) throw new ScriptoriumError('CORRUPT', describeDamage(directory, range));
        options.onDamage(range);
      }
    } catch (error) {
      await journal.close();
      throw error;
    }
    const { durabilityWarning } = journal.stats();
    if (durabilityWarning !== null) warn(`a power cut may take acknowledged entries, because ${durabilityWarning}`);
    const hidden = journal.sublogs().filter(isHidden);
    await Promise.all(hidden.map((sublog) => discardUnfinished(journal, commit, sublog)));
    const reclaimer = new Reclaimer(journal, commit, options.directory);
    reclaimer.dropped(); // the previous process may have ended before the space of its last drop had come back
    const logLimit = new LogCountLimit(journal.sublogs());
    const log = new DurableLog({ journal, logs, commit, queue, logLimit, reclaimer });
    // History that was kept for readers expires only in a log that has its object.
    for (const number of visibleLogs(hidden.filter((sublog) => keepsHistory(journal.sublog(sublog)))))
      log.sublog(number);
    return log;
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
    return new ReadOnlyLog(await JournalView.open(options.directory));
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
    return this.#parts.logs.source.numbers();
  }

  /**
   * Yields the entries that all logs have at the time of the call, in one pass over the disk. The entries of each log come
   * in order, but those of different logs are mixed. Use this to recover many logs: their entries lie interleaved on the
   * disk, so reading one log after the other takes a request to the disk for nearly every append.
   * @example for await (const { sublog, index, bytes } of log.readAll()) console.log(sublog, index, bytes);
   * @throws RANGE_GONE if an entry is dropped before its turn, or removed by `truncateSuffix` after it; CORRUPT, ENTRIES_LOST, IO_ERROR,
   * BAD_OPTION, CLOSED.
   */
  readAll(options: LostOptions = {}): AsyncGenerator<SublogEntry, void, undefined> {
    return readAll(this.#parts.logs, options);
  }

  /**
   * Copies all logs, with their snapshots and values, into `directory`, which must be absent or empty. Appends go on
   * meanwhile. The copy shows one moment, and has every change that was acknowledged before this call. The call resolves
   * when the copy is durable and has been read back. To restore it, open it, or move it to the place of the original.
   *
   * A file system that may lose synced data, such as tmpfs, takes the copy with a warning of the process.
   * The space of dropped entries comes back only when the backup has ended. A copy that was interrupted is no log: `open`
   * rejects it, even with `create`, and a further backup may use its directory.
   * @example await log.backup('./backups/monday');
   * @throws NOT_EMPTY, NO_SPACE, READ_ONLY, IO_ERROR, BAD_OPTION; LOCKED if another backup is writing to `directory`;
   * CLOSED if the log is closed before the files are copied; CORRUPT if entries are damaged, in which case the copy stays
   * and has all other entries.
   */
  async backup(directory: string, options: BackupOptions = {}): Promise<void> {
    const { journal, logs, commit, queue } = this.#parts;
    if (queue.isClosed) throw commit.refusal ?? closed();
    journal.holdSegments(true);
    try {
      await backUp(logs.source.directory, directory, options, this.#backups.signal);
    } finally {
      journal.holdSegments(false);
    }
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
   * Refuses further calls with CLOSED, and waits until all earlier changes are durable, including those that wait for
   * room. Ends all iterations of `follow()`, unlocks the directory, and frees the log's memory, threads and file
   * descriptors. A snapshot or a backup that is not finished fails with CLOSED.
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
    const { journal, logs, commit, queue, reclaimer } = this.#parts;
    this.#backups.abort();
    try {
      await new Promise<void>((resolve) =>
        queue.close(() => {
          commit.stop(closed());
          reclaimer.endHolds(); // This only stops their timers, because no change is accepted any more.
          logs.reads.close();
          resolve(journal.close());
        }),
      );
    } finally {
      logs.wakeReaders();
    }
  }
}

/** `journal` is a function, because the journal is opened later. */
function sourceOf(directory: string, journal: () => Journal, commit: TickCommit, queue: ChangeQueue): LogSource {
  return {
    directory,
    sublog: (sublog) => journal().sublog(sublog),
    numbers: () => visibleLogs(journal().sublogs()),
    extent: (sublog, fromIndex, maxBytes, toIndex) => journal().extent(sublog, fromIndex, maxBytes, toIndex),
    read: (sublog, fromIndex, maxBytes, memory) => journal().read(sublog, fromIndex, maxBytes, memory),
    beginPass: () => journal().beginPass(),
    readPass: (pass, maxBytes) => journal().readPass(pass, maxBytes),
    isClosed: () => queue.isClosed && (commit.refusal?.code ?? 'CLOSED') === 'CLOSED',
    changed: (log, signal) => (commit.refusal === null ? log.readers.wait(signal) : Promise.reject(commit.refusal)),
  };
}

const describeDamage = (directory: string, range: DamagedRange): string =>
  `${directory} has damage in ${describeRange(range)}; ${wayOutOfDamage(directory)}`;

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
