/**
 * The TypeScript interface to the C++ journal (native/journal), which stores all logs of one directory durably. Scribes
 * and `DurableLog` use it.
 *
 * Every method that writes returns a write sequence number immediately. The write is durable only when `onDurable`
 * reports that number or a higher one, so the write must not be acknowledged before then. The writes of one event loop
 * tick go to the disk together. After a write or fsync error, the state of the disk is unknown, so every later write
 * throws (R30).
 *
 * A batch goes to the log that its header names. But the batches of a scribe's shards all say 0, because a batch does
 * not know its shard. For those, the journal "stamps" the log's number into its own copy, and removes it on reads.
 */
import {
  addon,
  type BatchLocation,
  type Extent,
  type NativeJournal,
  type NativeLink,
  type Pass,
  RUNTIME,
} from '../base/addon/addon.ts';
import { ScriptoriumError } from '../base/errors.ts';
import type { FastPathGrant, FastPathProgress } from '../core/effects.ts';
import { toScriptoriumError, translateErrors, translateErrorsAsync } from './journal-errors.ts';
import type {
  Change,
  DamagedRange,
  FormatOptions,
  HardState,
  IndexTerm,
  JournalIdentity,
  JournalOptions,
  JournalStats,
  RecoveryReport,
  SublogState,
} from './journal-types.ts';
import { afterLateWrites } from './late-writes.ts';

export { type InspectReport, inspectDirectory } from './journal-tools.ts';

export type * from './journal-types.ts';

/** The index and the term at which a deleted log starts. No entry can follow; see native/index/log_index.h. */
const DELETED_START = Number.MAX_SAFE_INTEGER;

/** True if the log with this state was deleted with `Journal.deleteSublog`. */
export const isDeletedSublog = ({ logStart }: Pick<SublogState, 'logStart'>): boolean =>
  logStart.index === DELETED_START && logStart.term === DELETED_START;

export class Journal {
  readonly identity: JournalIdentity;
  readonly report: RecoveryReport;
  /** The damage that recovery has found. `onDamage` is called only for damage that is found later. */
  readonly recoveredDamage: readonly DamagedRange[];
  readonly #native: NativeJournal;
  #closing: Promise<void> | null = null;
  #flushing = false;
  /** All records of one event loop tick are sent to the disk together, at the end of the tick. */
  readonly #flush = (): void => {
    this.#flushing = false;
    this.flush();
  };

  private constructor(native: NativeJournal, opened: Awaited<ReturnType<NativeJournal['open']>>) {
    this.#native = native;
    this.identity = opened.identity;
    this.report = opened.report;
    this.recoveredDamage = opened.recoveredDamage;
  }

  /**
   * Creates a new journal. Rejects with NOT_EMPTY if the directory has files other than those that an interrupted
   * `format` left behind.
   */
  static format(options: FormatOptions): Promise<void> {
    const { identity, genesis = [], ...rest } = options;
    return translateErrorsAsync(() => addon().format({ ...rest, ...identity, genesis }));
  }

  /**
   * Opens the journal: locks the directory and recovers its content. If the call rejects, the directory is unchanged.
   * Errors: NOT_FORMATTED, WRONG_IDENTITY, LOCKED, UNSUPPORTED_FORMAT, CORRUPT, UNCERTAIN_TAIL, NO_DIRECT_IO,
   * RESOURCE_EXHAUSTED, READ_ONLY, IO_ERROR, and NO_SPACE if the last segment is full and a new segment does not fit.
   */
  static open(options: JournalOptions): Promise<Journal> {
    const {
      identity,
      onDurable,
      onFailure,
      onDamage = () => {},
      onSpace = () => {},
      onBlockedOnSpace = () => {},
      onWaiting,
      ...rest
    } = options;
    const failed = (error: Error): void => onFailure(toScriptoriumError(error) as ScriptoriumError);
    const reportSpace = (shortage: Error | null): void =>
      onSpace(shortage && (toScriptoriumError(shortage) as ScriptoriumError));
    const reportBlockedOnSpace = (shortage: Error): void =>
      onBlockedOnSpace(toScriptoriumError(shortage) as ScriptoriumError);
    const open = async (): Promise<Journal> => {
      const native = new (addon().NativeJournal)(
        { ...rest, ...identity, writeMode: writeModeHere(rest.writeMode) },
        onDurable,
        failed,
        onDamage,
        reportSpace,
        reportBlockedOnSpace,
      );
      return new Journal(native, await native.open());
    };
    return translateErrorsAsync(() => afterLateWrites(open, onWaiting));
  }

  /** Returns the state of log `sublog`, including records that are not durable. In an unused log, all numbers are 0. */
  sublog(sublog: number): SublogState {
    return translateErrors(() => this.#native.sublog(sublog));
  }

  /** Numbers of all logs that have ever been written, in ascending order. Deleted logs are left out. */
  sublogs(): number[] {
    return translateErrors(() => this.#native.sublogs());
  }

  /**
   * Appends a copy of one encoded batch. Throws BAD_OPTION if the batch does not follow the last entry of its log or
   * has a lower term, BAD_BATCH for a wrong structure or checksum, OVERLOADED, NO_SPACE, JOURNAL_FAILED or CLOSED.
   * @param stamp - The log to append to. The batch's header must then say 0. Default: the log that the header names.
   */
  append(batch: Uint8Array, stamp?: number): number {
    return this.#written(translateErrors(() => this.#native.append(batch, stamp)));
  }

  /**
   * Fills in the checksums of the encoded batches in the first `length` bytes of `batches`, and appends those batches
   * atomically. Returns the write sequence number of the last batch. Throws BAD_OPTION, BAD_BATCH, TOO_LARGE above about
   * 8 MiB, OVERLOADED, NO_SPACE, JOURNAL_FAILED or CLOSED.
   */
  finishAndAppend(batches: Uint8Array, length = batches.length): number {
    return this.#written(translateErrors(() => this.#native.finishAndAppend(batches, length)));
  }

  /**
   * Starts the fast path for one log: a native thread stores and answers the leader's appends from one link, without
   * JavaScript. It stamps the batches with `sublog`. One thread serves all grants, so the logs share its fsyncs.
   * Returns false if the thread cannot take over the link now. Throws RESOURCE_EXHAUSTED if the thread cannot start.
   *
   * Until `revokeFastPath`, the caller must not change that log, and must not expect `onDurable` calls for the
   * thread's records.
   * @param grant - The thread's permission to handle appends. If it has `quotaBytes`, the grant ends at the first append
   * after the thread has stored that many bytes.
   * @param validMillis - The grant ends after this time.
   * @param headroomBytes - The grant also ends when an append would leave less room than this in the journal.
   * @param onHandedBack - Called when the thread cannot continue. The caller must then call `revokeFastPath`.
   */
  grantFastPath(
    sublog: number,
    { links, id }: NativeLink,
    grant: FastPathGrant & { readonly quotaBytes?: number },
    validMillis: number,
    headroomBytes: number,
    onHandedBack: () => void,
  ): boolean {
    return translateErrors(() =>
      this.#native.grantFastPath(sublog, links, id, grant, validMillis, headroomBytes, onHandedBack),
    );
  }

  /**
   * Extends a log's grant to `validMillis` from now. Returns the thread's progress since its last report, or null if
   * there is no grant.
   */
  renewFastPath(sublog: number, validMillis: number, headroomBytes: number): FastPathProgress | null {
    return translateErrors(
      () => this.#native.renewFastPath(sublog, validMillis, headroomBytes) as FastPathProgress | null,
    );
  }

  /**
   * Ends a log's grant, and returns its last progress, or null if there is no grant. After this call the thread stores
   * and answers nothing more for this log. Does not wait for the disk: `onDurable` reports the unfinished records.
   */
  revokeFastPath(sublog: number): FastPathProgress | null {
    return translateErrors(() => this.#native.revokeFastPath(sublog) as FastPathProgress | null);
  }

  /**
   * Returns true if there is room to append `batches` more batches with `bytes` bytes in total, even if the disk fills
   * up afterwards. With `batches` set to 0, it asks instead whether there is room for terms, votes and truncations.
   * These small records may also use the segment reserve, which batches must leave free.
   */
  admits(batches: number, bytes: number): boolean {
    return translateErrors(() => this.#native.admits(batches, bytes));
  }

  /** Saves a log's Raft term and vote. Throws BAD_OPTION if the term decreases, or if a term's vote changes (R1). */
  saveHardState(sublog: number, state: HardState): number {
    return this.#written(translateErrors(() => this.#native.saveHardState(sublog, state.term, state.votedFor)));
  }

  /**
   * Removes the entry `fromIndex` and all later entries. `fromIndex` must be the first entry of a batch. Throws
   * RANGE_GONE if `truncatePrefix` has dropped this entry.
   */
  truncateSuffix(sublog: number, fromIndex: number): number {
    return this.#written(translateErrors(() => this.#native.truncateSuffix(sublog, fromIndex)));
  }

  /** True if `truncateSuffix` accepts `fromIndex`. It refuses an index inside a batch. */
  canTruncateFrom(sublog: number, fromIndex: number): boolean {
    return translateErrors(() => this.#native.canTruncateFrom(sublog, fromIndex));
  }

  /** Drops the log entries up to `index`. The journal keeps the index and term of the last dropped entry (R24). */
  truncatePrefix(sublog: number, index: number, term: number): number {
    return this.#written(translateErrors(() => this.#native.truncatePrefix(sublog, index, term)));
  }

  /**
   * Deletes a log for good: drops all its entries, and refuses every later append to it. Deleting it again is harmless.
   * The journal remembers the number (see `isDeletedSublog`), which still counts towards its limit of 65,536 logs. Like
   * a truncation, this may use the segment reserve on a full disk. The log must have no grant.
   */
  deleteSublog(sublog: number): number {
    return this.truncatePrefix(sublog, DELETED_START, DELETED_START);
  }

  /**
   * Applies the changes atomically, even across a crash. Each change must be for a different log. At most one change
   * may have a `batch`, and at most one may have a `value`.
   */
  apply(...changes: Change[]): number {
    return this.#written(translateErrors(() => this.#native.apply(...changes)));
  }

  /** Saves the commit index that the leader reported. After a restart, `sublog(…).commitHint` returns this index. */
  saveCommitHint(sublog: number, hint: IndexTerm): number {
    return this.#written(translateErrors(() => this.#native.saveCommitHint(sublog, hint.index, hint.term)));
  }

  /**
   * Reads whole batches in order. The first batch holds `fromIndex`. More batches follow if they fit in `maxBytes`.
   * Returns only durable batches with correct checksums. If they fit into `memory`, the result is a view of `memory`.
   * Rejects with RANGE_GONE, BEYOND_TAIL, CORRUPT (R29) or IO_ERROR.
   */
  read(sublog: number, fromIndex: number, maxBytes: number, memory?: Uint8Array): Promise<Uint8Array> {
    return translateErrorsAsync(() => this.#native.read(sublog, fromIndex, maxBytes, memory));
  }

  /**
   * Returns which batches a read of at most `maxBytes` would return, without reading them. They go from the batch that
   * holds `fromIndex` towards the batch that holds `toIndex`, which may be the lower index. Throws as `read` rejects.
   */
  extent(sublog: number, fromIndex: number, maxBytes: number, toIndex: number): Extent {
    return translateErrors(() => this.#native.extent(sublog, fromIndex, maxBytes, toIndex));
  }

  /** Begins a pass over the batches that the logs of a `DurableLog` have now, in their order on the disk. */
  beginPass(): Pass {
    return translateErrors(() => this.#native.beginPass());
  }

  /** Reads the next batches of a pass, from about `maxBytes` of the disk. The result is empty at the end of the pass. */
  readPass(pass: Pass, maxBytes: number): Promise<Uint8Array> {
    return translateErrorsAsync(() => this.#native.readPass(pass, maxBytes));
  }

  /** Like `read`, but the headers of the batches say 0 again, as they did before `append` stamped them. */
  readUnstamped(sublog: number, fromIndex: number, maxBytes: number, memory?: Uint8Array): Promise<Uint8Array> {
    return translateErrorsAsync(() => this.#native.read(sublog, fromIndex, maxBytes, memory, false, true));
  }

  /** Like `readUnstamped`, but returns each bulk batch (wire/batch/bulk.ts) as a stub, without its large content. */
  readStubs(sublog: number, fromIndex: number, maxBytes: number): Promise<Uint8Array> {
    return translateErrorsAsync(() => this.#native.read(sublog, fromIndex, maxBytes, undefined, true, true));
  }

  /**
   * Returns the locations of the first `maxCount` batches in this range of entries that have a body (wire/batch/body.ts)
   * or are bulk batches (wire/batch/bulk.ts), even if they are not durable yet. Does not read the disk.
   */
  findBulk(sublog: number, fromIndex: number, toIndex: number, maxCount: number): BatchLocation[] {
    const numbers = translateErrors(() => this.#native.findBulk(sublog, fromIndex, toIndex, maxCount));
    const found: BatchLocation[] = [];
    for (let at = 0; at < numbers.length; )
      found.push({
        firstIndex: numbers[at++]!,
        lastIndex: numbers[at++]!,
        segment: numbers[at++]!,
        position: numbers[at++]!,
        headBytes: numbers[at++]!,
        dataBlob: numbers[at++]!,
        offset: numbers[at++]!,
        length: numbers[at++]!,
      });
    return found;
  }

  /** Passes a frame of the log's leader to the fast path, in place of its link. Returns false if it was not taken. */
  offerToFastPath(sublog: number, frame: Uint8Array): boolean {
    return this.#native.offerToFastPath(sublog, frame);
  }

  /**
   * Lets the journal write zeros for future blocks whenever it is idle, until it has `segments` files that are in use
   * or free. With 1, it creates no file, and fills only the segments in use. With 0, which is the default, it writes
   * none.
   */
  prepareWhileIdle(segments: number): void {
    translateErrors(() => this.#native.prepareWhileIdle(segments));
  }

  /** Starts deleting, in the background, the free segment files that are being kept for reuse. */
  giveUpFreeSegments(): void {
    translateErrors(() => this.#native.giveUpFreeSegments());
  }

  /**
   * Starts returning the space of dropped entries to the file system, even if compaction must copy much for that. Call
   * this when the disk is nearly full.
   */
  reclaim(): void {
    translateErrors(() => this.#native.reclaim());
  }

  /** Starts writing the waiting records now, instead of at the end of the tick. Returns before they are durable. */
  flush(): void {
    translateErrors(() => this.#native.flush());
  }

  /** Returns the log entries that are on this disk but cannot be read, in order of log number and index. */
  damage(): DamagedRange[] {
    return translateErrors(() => this.#native.damage());
  }

  /**
   * Replaces a damaged batch with another scribe's copy. The batch can be read again once the returned write sequence
   * number is durable. Throws BAD_OPTION if `batch` does not match a damaged batch. Also throws BAD_BATCH, OVERLOADED,
   * NO_SPACE, JOURNAL_FAILED or CLOSED.
   * @param stamp - As for `append`.
   */
  repair(batch: Uint8Array, stamp?: number): number {
    return this.#written(translateErrors(() => this.#native.repair(batch, stamp)));
  }

  /**
   * Gives up the entries of the damaged batch that begins at `firstIndex`, by replacing the batch with a no-op. Throws
   * BAD_OPTION unless the journal knows of that damage. Also throws OVERLOADED, NO_SPACE, JOURNAL_FAILED or CLOSED.
   */
  markLost(sublog: number, firstIndex: number): number {
    return this.#written(translateErrors(() => this.#native.markLost(sublog, firstIndex)));
  }

  /** Adds or removes a hold. While there is one, no segment file is deleted or reused, so that it can be copied. */
  holdSegments(isHeld: boolean): void {
    this.#native.holdSegments(isHeld);
  }

  /** Schedules a flush for the end of this tick, and passes `writeSequence` through. */
  #written(writeSequence: number): number {
    if (!this.#flushing) {
      this.#flushing = true;
      process.nextTick(this.#flush);
    }
    return writeSequence;
  }

  stats(): JournalStats {
    return translateErrors(() => this.#native.stats());
  }

  /**
   * Closes the journal once all appended records are durable and all reads have ended. Rejects if the journal has
   * failed.
   */
  close(): Promise<void> {
    this.#closing ??= translateErrorsAsync(() => this.#native.close());
    return this.#closing;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

/**
 * Returns the write mode to use in this JavaScript runtime. Only Node.js can use io_uring, because the addon waits for
 * completed writes with libuv handles. Bun aborts if such handles are used, and Deno 2.9 never runs idle handles.
 */
function writeModeHere(wanted: JournalOptions['writeMode']): JournalOptions['writeMode'] {
  if (RUNTIME === 'Node.js') return wanted;
  if (wanted === 'io_uring')
    throw new ScriptoriumError(
      'BAD_OPTION',
      `writeMode io_uring does not work in ${RUNTIME}; choose another mode, or omit writeMode`,
    );
  return wanted === undefined || wanted === 'auto' ? 'fdatasync' : wanted;
}
