/**
 * Stores one log of a scribe in the journal. A journal can hold several logs, called sublogs, each with its own number.
 * `JournalStore` hides that number from the log's driver, blob store and retention, which all reach the journal through
 * it. Even the batches that it takes and returns say sublog 0: only the journal's copies are stamped with the number.
 * The interface `LogStore` has a second implementation in the protocol's simulator, on a simulated disk.
 */

import type { BatchLocation, NativeLink } from '../../base/addon/addon.ts';
import { isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import { assert } from '../../core/assert.ts';
import type { FastPathGrant, FastPathProgress, Persist, ReadLog, ScribeStart } from '../../core/effects.ts';
import {
  type Batch,
  type EntryId,
  type FoundConfiguration,
  type Index,
  lastIndex,
  type SnapshotBase,
} from '../../core/types.ts';
import type { Journal, SublogState } from '../../storage/journal.ts';
import { decodeBatches } from '../../wire/batch/batch.ts';
import type { FreeSpace } from './space-queue.ts';

/** The first and the last index of consecutive log entries. */
export interface IndexRange {
  readonly from: Index;
  readonly to: Index;
}

export interface LogStore extends FreeSpace {
  /**
   * Writes one record and returns its write sequence number. Records become durable in order. Throws BAD_OPTION,
   * BAD_BATCH, OVERLOADED, NO_SPACE, JOURNAL_FAILED or CLOSED.
   */
  write(persist: Persist): number;
  /** False if the entry `index` lies inside a batch. The log can be truncated only where a batch begins. */
  canTruncateFrom(index: Index): boolean;
  /**
   * Writes a good copy of a damaged batch, and returns the copy's write sequence number. Throws BAD_OPTION if the batch
   * is not damaged; BAD_BATCH, OVERLOADED, NO_SPACE, JOURNAL_FAILED or CLOSED.
   */
  repair(batch: Batch): number;
  /** Reads durable batches from the log, and later passes them to `done`. If the read fails, passes an empty list. */
  read(request: ReadLog, done: (batches: readonly Batch[]) => void): void;
  /** The log entries that cannot be read from the disk now (R29). */
  damage(): readonly IndexRange[];
}

/** The journal's methods that one log may call. The others affect all logs, so only the scribe's host calls them. */
export type SharedJournal = Pick<
  Journal,
  | 'identity'
  | 'sublog'
  | 'append'
  | 'saveHardState'
  | 'saveCommitHint'
  | 'truncateSuffix'
  | 'canTruncateFrom'
  | 'truncatePrefix'
  | 'deleteSublog'
  | 'repair'
  | 'readUnstamped'
  | 'readStubs'
  | 'findBulk'
  | 'damage'
  | 'admits'
  | 'stats'
  | 'grantFastPath'
  | 'renewFastPath'
  | 'revokeFastPath'
  | 'offerToFastPath'
>;

/**
 * `LogSizes`, below, takes samples of the growing log's size, called marks. Between two marks, the log grows by at
 * least `Math.max(MIN_STEP_BYTES, logBytes / MARKS)`.
 */
const MIN_STEP_BYTES = 4096;
const MARKS = 1024;

interface Mark {
  readonly index: Index;
  /** The value of `LogSizes.position` when this entry was the last in the log. */
  readonly bytes: number;
}

/**
 * Estimates how many bytes of the log follow a given entry. The journal knows only the total size. So this class
 * records marks (an index and a byte count) as the log grows, and interpolates between them. The entries that existed
 * when the process started have no marks between them, and are assumed to be of equal size.
 */
export class LogSizes {
  #marks: Mark[];
  #tail: Index;
  #bytes: number;
  #nextMarkBytes = 0;

  constructor(logStart: Index, tail: Index, bytes: number) {
    this.#marks = [
      { index: logStart, bytes: 0 },
      { index: tail, bytes },
    ];
    this.#tail = tail;
    this.#bytes = bytes;
  }

  /** A running count of the bytes appended to the log. Only the difference between two readings is meaningful. */
  get position(): number {
    return this.#bytes;
  }

  /** The estimated number of bytes in the entries after `index`. */
  after(index: Index): number {
    return Math.round(this.#bytes - this.#upTo(index));
  }

  appended(tail: Index, bytes: number): void {
    this.#tail = tail;
    this.#bytes += bytes;
    if (this.#bytes < this.#nextMarkBytes) return;
    this.#marks.push({ index: tail, bytes: this.#bytes });
    this.#nextMarkBytes = this.#bytes + Math.max(MIN_STEP_BYTES, (this.#bytes - this.#marks[0]!.bytes) / MARKS);
  }

  truncatedFrom(from: Index): void {
    this.#bytes = this.#upTo(from - 1);
    this.#tail = from - 1;
    this.#marks = [...this.#marks.filter(({ index }) => index < this.#tail), { index: this.#tail, bytes: this.#bytes }];
  }

  droppedThrough(index: Index): void {
    this.#marks = [{ index, bytes: this.#upTo(index) }, ...this.#marks.filter((mark) => mark.index > index)];
    this.#tail = Math.max(this.#tail, index);
  }

  /** Estimates `position` as of the entry `index`, from the two marks around that entry. */
  #upTo(index: Index): number {
    if (index >= this.#tail) return this.#bytes;
    let position = -1;
    for (let end = this.#marks.length; position + 1 < end; ) {
      const middle = (position + end) >> 1;
      if (this.#marks[middle]!.index <= index) position = middle;
      else end = middle;
    }
    const before = this.#marks[position];
    if (before === undefined) return this.#marks[0]!.bytes;
    const next = this.#marks[position + 1] ?? { index: this.#tail, bytes: this.#bytes };
    assert(before.index <= index && index < next.index, 'a size is interpolated between the marks around its entry');
    return before.bytes + ((next.bytes - before.bytes) * (index - before.index)) / (next.index - before.index);
  }
}

export class JournalStore implements LogStore {
  readonly sizes: LogSizes;
  /** The space that commands must leave free in the journal. retention/log-start.ts sets it. */
  headroomBytes = 0;
  /** The value of `sizes.position` at which commands must wait for space. retention/log-start.ts sets it. */
  quotaPosition = Number.POSITIVE_INFINITY;
  /** The `quotaPosition` at the start of the latest grant, which is where the fast path stops. */
  grantedQuotaPosition = Number.POSITIVE_INFINITY;
  /** The write sequence number of the latest record that dropped the start of the log; 0 if there was none yet. */
  startWriteSequence = 0;
  readonly #journal: SharedJournal;
  readonly #sublog: number;

  /** `sublog` is the number of the log in the journal. */
  constructor(journal: SharedJournal, sublog: number) {
    this.#journal = journal;
    this.#sublog = sublog;
    const { logStart, tail, bytes } = this.state();
    this.sizes = new LogSizes(logStart.index, tail.index, bytes);
  }

  get isAtQuota(): boolean {
    return this.sizes.position >= this.quotaPosition;
  }

  /** The number of this log in the journal, which is the number of its shard. */
  get sublog(): number {
    return this.#sublog;
  }

  /** The journal's current state of this log, including records that are not durable yet. */
  state(): SublogState {
    return this.#journal.sublog(this.#sublog);
  }

  /**
   * Reads the state with which the protocol core starts. `snapshot` is the snapshot after which the log begins, or
   * null. All configurations in the log are read too, because they tell the core whether this scribe is a member (R26).
   */
  async recover(snapshot: SnapshotBase | null): Promise<ScribeStart> {
    const { logStart, tail, hardState, termRuns, commitHint: commit, configurations } = this.state();
    const found: FoundConfiguration[] = [];
    for (const index of configurations) {
      const term = termRuns.findLast(({ firstIndex }) => firstIndex <= index)?.term ?? 0;
      found.push({ id: { index, term }, configuration: await this.#readConfiguration(index) });
    }
    const { scribeId, storageUuid } = this.#journal.identity;
    return { scribeId, storageUuid, snapshot, hardState, logStart, tail, termRuns, commit, configurations: found };
  }

  write(persist: Persist): number {
    const writeSequence = this.#write(persist);
    if (persist.kind === 'append') this.sizes.appended(lastIndex(persist.batch), persist.batch.bytes.length);
    else if (persist.kind === 'truncateSuffix') this.sizes.truncatedFrom(persist.from);
    else if (persist.kind === 'truncatePrefix') {
      this.sizes.droppedThrough(persist.through.index);
      this.startWriteSequence = writeSequence;
    }
    return writeSequence;
  }

  canTruncateFrom(index: Index): boolean {
    return this.#journal.canTruncateFrom(this.#sublog, index);
  }

  #write(persist: Persist): number {
    switch (persist.kind) {
      case 'append':
        return this.#journal.append(persist.batch.bytes, this.#sublog);
      case 'hardState':
        return this.#journal.saveHardState(this.#sublog, persist.hardState);
      case 'truncateSuffix':
        return this.#journal.truncateSuffix(this.#sublog, persist.from);
      case 'truncatePrefix':
        return this.#journal.truncatePrefix(this.#sublog, persist.through.index, persist.through.term);
      case 'commitHint':
        return this.#journal.saveCommitHint(this.#sublog, persist.commit);
    }
  }

  grantFastPath(link: NativeLink, grant: FastPathGrant, validMillis: number, onHandedBack: () => void): boolean {
    this.grantedQuotaPosition = this.quotaPosition;
    const quotaBytes = Math.min(
      Math.max(0, Math.ceil(this.quotaPosition - this.sizes.position)),
      Number.MAX_SAFE_INTEGER,
    );
    return this.#journal.grantFastPath(
      this.#sublog,
      link,
      { ...grant, quotaBytes },
      validMillis,
      this.headroomBytes,
      onHandedBack,
    );
  }

  renewFastPath(validMillis: number): FastPathProgress | null {
    return this.#measured(this.#journal.renewFastPath(this.#sublog, validMillis, this.headroomBytes));
  }

  revokeFastPath(): FastPathProgress | null {
    return this.#measured(this.#journal.revokeFastPath(this.#sublog));
  }

  /** Adds the appends of the fast path to `sizes`, and returns `progress` unchanged. */
  #measured(progress: FastPathProgress | null): FastPathProgress | null {
    if (progress !== null && progress.appendedBytes > 0) {
      assert(progress.writes.length > 0, 'the fast path reports a write for the bytes that it has appended');
      this.sizes.appended(progress.writes.at(-1)!.tail, progress.appendedBytes);
    }
    return progress;
  }

  repair(batch: Batch): number {
    return this.#journal.repair(batch.bytes, this.#sublog);
  }

  read({ from, to, maxBytes, stubsThrough = 0 }: ReadLog, done: (batches: readonly Batch[]) => void): void {
    // The caller needs the content of all bulk batches after `stubsThrough`. But `readStubs` leaves that content out,
    // so a read of stubs must stop at the first such batch.
    const firstBulk = (after: number): number => this.findBulk(after + 1, to)[0]?.firstIndex ?? to + 1;
    const asStubs = from <= stubsThrough;
    const last = asStubs ? firstBulk(stubsThrough) - 1 : to;
    const reading = asStubs ? this.readStubs(from, maxBytes) : this.readBytes(from, maxBytes);
    reading.then(
      (bytes) => done(decodeBatches(bytes).filter((batch) => batch.firstIndex + batch.count - 1 <= last)),
      () => done([]),
    );
  }

  /** Reads whole batches, beginning with the batch that holds the entry `from`. See `Journal.read`. */
  readBytes(from: Index, maxBytes: number, memory?: Uint8Array): Promise<Uint8Array> {
    return this.#journal.readUnstamped(this.#sublog, from, maxBytes, memory);
  }

  /** Like `readBytes`, but leaves out the content of out-of-line values. See `Journal.readStubs`. */
  readStubs(from: Index, maxBytes: number): Promise<Uint8Array> {
    return this.#journal.readStubs(this.#sublog, from, maxBytes);
  }

  /** Finds the first batches in this range that carry out-of-line values. See `Journal.findBulk`. */
  findBulk(from: Index, to: Index, maxCount = 1): readonly BatchLocation[] {
    return from <= to ? this.#journal.findBulk(this.#sublog, from, to, maxCount) : [];
  }

  damage(): readonly IndexRange[] {
    return this.#journal.damage().filter(({ sublog }) => sublog === this.#sublog);
  }

  admits(batches: number, bytes: number): boolean {
    return this.#journal.admits(batches, bytes);
  }

  stats(): { readonly noSpace: boolean } {
    return this.#journal.stats();
  }

  /** Reads a configuration from the log. Returns null if it is damaged; another scribe will then send a copy (R29). */
  async #readConfiguration(index: Index): Promise<FoundConfiguration['configuration']> {
    try {
      const [batch] = decodeBatches(await this.readBytes(index, 1));
      return batch?.configuration ?? null;
    } catch (error) {
      // The checksum was right, so a batch that cannot be decoded is not damaged. It has an unknown format.
      if (isScriptoriumError(error) && error.code === 'BAD_BATCH') {
        const why = `the configuration at entry ${index} was written by a newer version; run that version on this directory`;
        throw new ScriptoriumError('UNSUPPORTED_FORMAT', why, { cause: error });
      }
      if (!this.damage().some(({ from, to }) => from <= index && index <= to)) throw error;
      return null;
    }
  }
}

/** True if the log has this entry, with this term. */
export const reaches = ({ tail, termRuns }: SublogState, { index, term }: EntryId): boolean =>
  index <= tail.index && termRuns.findLast(({ firstIndex }) => firstIndex <= index)?.term === term;
