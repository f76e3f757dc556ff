/**
 * Stores one log of a scribe in the journal. A journal can hold several logs, and tells them apart by a number. A
 * `JournalStore` is the only part of a log that uses this number: the driver, the blob store and retention all reach the
 * journal through it. The simulator of the protocol replaces this store with a simulated disk.
 */

import type { BatchLocation, NativeLink } from '../../base/addon/addon.ts';
import { isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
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
   * Write one record and return its number. Records become durable in order. Throws BAD_OPTION, BAD_BATCH, OVERLOADED,
   * NO_SPACE, JOURNAL_FAILED or CLOSED.
   */
  write(persist: Persist): number;
  /**
   * Write a good copy of a damaged log batch and return the copy's record number. Throws BAD_OPTION if the batch is not
   * damaged; BAD_BATCH, OVERLOADED, NO_SPACE, JOURNAL_FAILED or CLOSED.
   */
  repair(batch: Batch): number;
  /** Read durable batches from the log. `done` is called later. If the read failed, it gets an empty list. */
  read(request: ReadLog, done: (batches: readonly Batch[]) => void): void;
  /** The log entries that cannot be read from the disk now (R29). */
  damage(): readonly IndexRange[];
}

/** The calls of a journal that a log may make. The others affect all logs on the disk, and are left to the journal's owner. */
export type SharedJournal = Pick<
  Journal,
  | 'identity'
  | 'sublog'
  | 'append'
  | 'saveHardState'
  | 'saveCommitHint'
  | 'truncateSuffix'
  | 'truncatePrefix'
  | 'repair'
  | 'read'
  | 'readStubs'
  | 'findBulk'
  | 'damage'
  | 'admits'
  | 'stats'
  | 'grantFastPath'
  | 'renewFastPath'
  | 'revokeFastPath'
>;

const MIN_STEP_BYTES = 4096;
const MARKS = 1024;

interface Mark {
  readonly index: Index;
  /** Bytes up to this entry, counted from anywhere. */
  readonly bytes: number;
}

/**
 * Tells how many bytes of the log follow an entry. The journal knows only the sum, so this notes marks while the log
 * grows, and interpolates between them. For what was there at the start of the process, that is an estimate.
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

  /** A count that grows with the log. Only differences mean something. */
  get position(): number {
    return this.#bytes;
  }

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
    return before.bytes + ((next.bytes - before.bytes) * (index - before.index)) / (next.index - before.index);
  }
}

export class JournalStore implements LogStore {
  readonly sizes: LogSizes;
  headroomBytes = 0;
  /** The record that has last moved the start of the log. */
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

  /** What the journal has of this log, including records that are not durable yet. */
  state(): SublogState {
    return this.#journal.sublog(this.#sublog);
  }

  /**
   * Reads the state with which the protocol starts. `snapshot` is the one after which the log begins, if there is one.
   * The configurations tell whether the scribe is a member (R26).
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

  #write(persist: Persist): number {
    switch (persist.kind) {
      case 'append':
        return this.#journal.append(persist.batch.bytes);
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
    return this.#journal.grantFastPath(link, grant, validMillis, this.headroomBytes, onHandedBack);
  }

  renewFastPath(validMillis: number): FastPathProgress | null {
    return this.#measured(this.#journal.renewFastPath(validMillis, this.headroomBytes));
  }

  revokeFastPath(): FastPathProgress | null {
    return this.#measured(this.#journal.revokeFastPath());
  }

  #measured(progress: FastPathProgress | null): FastPathProgress | null {
    if (progress !== null && progress.appendedBytes > 0)
      this.sizes.appended(progress.writes.at(-1)!.tail, progress.appendedBytes);
    return progress;
  }

  repair(batch: Batch): number {
    return this.#journal.repair(batch.bytes);
  }

  read({ from, to, maxBytes, stubsThrough = 0 }: ReadLog, done: (batches: readonly Batch[]) => void): void {
    const firstBulk = (after: number): number => this.findBulk(after + 1, to)?.index ?? to + 1;
    const asStubs = from <= stubsThrough;
    const last = asStubs ? firstBulk(stubsThrough) - 1 : to;
    const reading = asStubs ? this.readStubs(from, maxBytes) : this.readBytes(from, maxBytes);
    reading.then(
      (bytes) => done(decodeBatches(bytes).filter((batch) => batch.firstIndex + batch.count - 1 <= last)),
      () => done([]),
    );
  }

  /** See `Journal.read`. */
  readBytes(from: Index, maxBytes: number, memory?: Uint8Array): Promise<Uint8Array> {
    return this.#journal.read(this.#sublog, from, maxBytes, memory);
  }

  /** See `Journal.readStubs`. */
  readStubs(from: Index, maxBytes: number): Promise<Uint8Array> {
    return this.#journal.readStubs(this.#sublog, from, maxBytes);
  }

  /** See `Journal.findBulk`. */
  findBulk(from: Index, to: Index): BatchLocation | undefined {
    return this.#journal.findBulk(this.#sublog, from, to);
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

  /** Reads a configuration from the log. Returns null if it is damaged: another scribe then sends a copy (R29). */
  async #readConfiguration(index: Index): Promise<FoundConfiguration['configuration']> {
    try {
      const [batch] = decodeBatches(await this.readBytes(index, 1));
      return batch?.configuration ?? null;
    } catch (error) {
      // The journal has verified the checksum, so these bytes are what was written.
      if (isScriptoriumError(error) && error.code === 'BAD_BATCH') {
        const why = `a newer version has written the configuration at entry ${index}; start that version on this directory`;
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
