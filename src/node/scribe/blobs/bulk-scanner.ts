/**
 * Follows the committed log on this disk, and registers where its out-of-line values lie. A value is not copied. Its
 * position in a journal segment becomes a part of its data blob, and the journal is prevented from reusing that segment
 * (storage/blobs/kept-segments.ts). The journal has noted the place of each body as it wrote the batch, so the scanner
 * reads the disk only for the stub of a piece of a large value. It runs when the log reports progress, not for each batch.
 *
 * Before the scribe drops entries from its log, it calls `keep()`, which makes the registered positions durable.
 *
 * The scan must never pass an uncommitted entry, because a new leader may still replace that entry.
 */
import type { BatchLocation } from '../../../base/addon/addon.ts';
import { systemClock } from '../../../base/clock.ts';
import { Semaphore } from '../../../base/concurrency.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import { assert } from '../../../core/assert.ts';
import { MAX_INTEGER } from '../../../core/limits.ts';
import type { EntryId, Index } from '../../../core/types.ts';
import { isCorrupt } from '../../../net/rpc/blobs.ts';
import type { BlobFiles } from '../../../storage/blobs/blob-files.ts';
import type { LoggedRange } from '../../../storage/blobs/runs.ts';
import { decodeBatch } from '../../../wire/batch/batch.ts';
import { type BlockRange, neededEndOf } from '../../../wire/blob.ts';
import type { JournalStore } from '../log-store.ts';

/** How many batches the journal is asked for at a time. */
const FOUND_AT_ONCE = 1024;
/** How long `reach` and `until` wait for this scribe's log to catch up. */
const LAG_MILLIS = 2000;
/**
 * How long a damaged bulk batch is given to be repaired. During this time `keep()` fails, so the batch stays in the
 * log, where a repair is possible. Afterwards `keep()` succeeds, and the batch's data blob remains incomplete. Without
 * this limit, a batch that no scribe can read would block log compaction forever.
 */
const REPAIR_MILLIS = 30_000;

export interface ScannerOptions {
  readonly entries: JournalStore;
  readonly files: BlobFiles;
  /** The last entry that is both on this disk and known to be committed. */
  committedOnDisk(): Index;
  /** Brings the scribe's view of its log up to date with the fast path, and returns the last durable index. */
  refreshDurableTail(): Index;
  /** True if this entry is durable in the log, or has already been dropped from the start of the log. */
  isDurable(entry: EntryId): boolean;
  /** True if this scribe should store the data blob with this id. */
  wants(dataBlob: number): boolean;
}

export class BulkScanner {
  /** Every bulk batch up to this index has been scanned, or has been dropped from the log. */
  scanned: Index = 0;
  readonly #options: ScannerOptions;
  readonly #turn = new Semaphore(1);
  /** Functions that wake the calls of `until` when the log has changed. */
  readonly #waiting = new Set<() => void>();
  /** For each bulk batch that could not be read: the time of the first failed read, by the batch's index. */
  readonly #damaged = new Map<Index, number>();
  /** True if the latest call of `keep` is still running or has failed. */
  #isSaveDue = false;
  /** The out-of-line values up to this index no longer depend on the log, because `keep` has saved their positions. */
  #keptThrough: Index = 0;
  /** The id of the newest data blob for which an out-of-line value was scanned. */
  #lastDataBlob = 0;
  /** True while a scan started by `logChanged` is running. */
  #isFollowing = false;

  constructor(options: ScannerOptions) {
    this.#options = options;
  }

  /** True if this disk lacks the end of `range`, and the unscanned part of the log, committed or not, may hold it. */
  mayBring(range: BlockRange): boolean {
    const { id } = range;
    if (typeof id !== 'number' || (this.#options.files.find(id)?.bytes ?? 0) >= neededEndOf(range)) return false;
    const isClosed = id <= this.scanned && this.#lastDataBlob !== 0 && id !== this.#lastDataBlob;
    return !isClosed && this.#next(this.scanned, MAX_INTEGER) !== undefined;
  }

  /**
   * Waits until `mayBring` is false for all `ranges`. Resolves with false after LAG_MILLIS.
   *
   * A reader learns of a commit before the scribes do, so the bodies that it asks for are registered ahead of the scan.
   * That is safe once the entry that has opened their data blob is committed. Only that entry's leader adds to the data
   * blob, and it gives out each offset once. So even a body that is truncated later has the only bytes of its place.
   */
  async bring(ranges: readonly BlockRange[]): Promise<boolean> {
    const { committedOnDisk, refreshDurableTail } = this.#options;
    const isAwaited = ({ dataBlob, offset, headBytes }: BatchLocation): boolean =>
      headBytes > 0 &&
      dataBlob <= committedOnDisk() &&
      ranges.some((range) => range.id === dataBlob && offset < neededEndOf(range));
    const end = systemClock.now() + LAG_MILLIS;
    for (let pauseMillis = 1; ; pauseMillis *= 2) {
      const durableTail = refreshDurableTail();
      await this.scan();
      await this.#turn.run(1, () => this.#take(this.scanned, durableTail, isAwaited));
      if (!ranges.some((range) => this.mayBring(range))) return true;
      if (systemClock.now() >= end) return false;
      // The fast path reports nothing when a write becomes durable.
      await this.#changeOrTimeout(Math.min(pauseMillis, end - systemClock.now()));
    }
  }

  /** Whether dropping the log up to this entry would lose out-of-line values. */
  needsLog(through: Index): boolean {
    return this.#next(this.#keptThrough, through) !== undefined;
  }

  /**
   * Starts a scan in the background. Call this when the log may have grown, or more of it may be committed. If the scan
   * fails, the next call tries again.
   */
  logChanged(): void {
    for (const wake of this.#waiting) wake();
    if (this.#isFollowing) return;
    this.#isFollowing = true;
    const end = (): boolean => (this.#isFollowing = false);
    this.scan().then(end, end);
  }

  /** Scans up to the committed entry `through`. Rejects with an error of the journal or of the file system. */
  async scan(through = this.#options.committedOnDisk()): Promise<void> {
    if (this.#next(this.scanned, through) !== undefined)
      await this.#turn.run(1, () => this.#take(this.scanned, through));
    this.scanned = Math.max(this.scanned, through);
  }

  /**
   * Waits until the log has `entry`, and scans up to it. The caller knows that the entry is committed, although this
   * scribe may not know it yet. Rejects with BEYOND_TAIL if the entry does not arrive within LAG_MILLIS.
   */
  async reach(entry: EntryId): Promise<void> {
    if (!(await this.until(() => this.#options.isDurable(entry))))
      throw new ScriptoriumError('BEYOND_TAIL', `this scribe does not have entry ${entry.index} yet`);
    await this.scan(entry.index);
  }

  /** Keeps scanning until `condition` returns true, and resolves with true. Resolves with false after LAG_MILLIS. */
  async until(condition: () => boolean): Promise<boolean> {
    const end = systemClock.now() + LAG_MILLIS;
    for (await this.scan(); !condition(); await this.scan()) {
      if (systemClock.now() >= end) return false;
      await this.#changeOrTimeout(end - systemClock.now());
    }
    return true;
  }

  #changeOrTimeout(millis: number): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        cancel();
        this.#waiting.delete(wake);
        resolve();
      };
      const cancel = systemClock.setTimer(millis, wake);
      this.#waiting.add(wake);
    });
  }

  /**
   * Durably saves the positions of the scanned out-of-line values, so that their entries can be dropped from the log.
   * Rejects with CORRUPT while a damaged batch may still be repaired, or with an error of the file system.
   */
  keep(): Promise<void> {
    return this.#turn.run(1, async () => {
      const { scanned } = this;
      this.#isSaveDue = true;
      for (const index of this.#damaged.keys()) await this.#take(index - 1, index);
      await this.#options.files.kept.save();
      for (const [index, since] of this.#damaged)
        if (systemClock.now() - since < REPAIR_MILLIS)
          throw new ScriptoriumError('CORRUPT', `entry ${index} is damaged on this scribe, and is being repaired`);
      this.#isSaveDue = false;
      assert(this.#keptThrough <= scanned && scanned <= this.scanned, 'the scan of the log never moves backwards');
      this.#keptThrough = scanned;
    });
  }

  /**
   * Makes the scanner skip the entries up to `index`. Call this before a snapshot replaces the log up to that index.
   * All indexes up to the snapshot then count as committed, although the journal may still hold an old leader's
   * uncommitted entries there. The scanner must not process those entries.
   */
  skipTo(index: Index): void {
    this.scanned = Math.max(this.scanned, index);
  }

  /** Deletes the kept segments that are no longer needed. It is a method of the scanner so that no scan overlaps it. */
  sweep(): Promise<void> {
    return this.#turn.run(1, () => this.#options.files.kept.sweep());
  }

  /** Calls `keep` again if the last call has not succeeded. */
  async keepIfDue(): Promise<void> {
    if (this.#isSaveDue) await this.keep();
  }

  /** Resolves when all scans, saves and sweeps that have been queued so far have ended. */
  settled(): Promise<void> {
    return this.#turn.run(1, async () => {});
  }

  /** Finds the first batch with out-of-line values that ends after the entry `after`, and begins by `through`. */
  #next(after: Index, through: Index): BatchLocation | undefined {
    return this.#options.entries.findBulk(after + 1, through)[0];
  }

  /**
   * Registers the out-of-line values of the batches after the entry `from`, up to the entry `through`.
   * @param only - Selects batches that may be uncommitted. Without it, all must be committed.
   */
  async #take(from: Index, through: Index, only?: (location: BatchLocation) => boolean): Promise<void> {
    const { entries, files, wants } = this.#options;
    // `skipTo` may move the scan past entries of an old leader while this method waits.
    const isScan = only === undefined && from === this.scanned;
    for (let after = from; ; ) {
      const found = entries.findBulk(after + 1, through, FOUND_AT_ONCE);
      if (found.length === 0) break;
      for (const location of found) {
        if (only === undefined || only(location)) {
          const range = bodyAt(location) ?? (await readRangeAt(entries, location.lastIndex));
          if (only === undefined) this.#note(location.lastIndex, range);
          if (typeof range !== 'string' && range.length > 0 && wants(range.dataBlob)) {
            if (!files.kept.isHeld(range.segment)) {
              // Journal compaction may move the batch and free its segment before the hold begins. So look again.
              await files.kept.hold(range.segment);
              break;
            }
            files.addRange(range);
          }
        }
        after = location.lastIndex;
        if (isScan && this.scanned > after) break;
        if (isScan) this.scanned = after;
      }
      if (isScan) after = this.scanned;
    }
    // A damaged batch that has left the log can no longer be repaired.
    if (only === undefined && this.#next(through - 1, through) === undefined) this.#damaged.delete(through);
  }

  /** Notes what the committed batch that ends at `index` has turned out to be. */
  #note(index: Index, range: LoggedRange | 'damaged' | 'gone'): void {
    if (range !== 'damaged') this.#damaged.delete(index);
    else if (!this.#damaged.has(index)) this.#damaged.set(index, systemClock.now());
    if (typeof range !== 'string') this.#lastDataBlob = Math.max(this.#lastDataBlob, range.dataBlob || index);
  }
}

/** Returns the range of a batch's body, or undefined if the journal has not noted one. */
export function bodyAt(location: BatchLocation): LoggedRange | undefined {
  const { dataBlob, offset, length, lastIndex: index, segment, position, headBytes } = location;
  return headBytes === 0 ? undefined : { dataBlob, offset, length, index, segment, position: position + headBytes };
}

/**
 * Reads the stub of the batch that ends at `index`, and returns the range of a data blob that the batch carries.
 * Returns 'gone' if the log no longer has the batch, and 'damaged' if the stub cannot be read.
 */
export async function readRangeAt(entries: JournalStore, index: Index): Promise<LoggedRange | 'damaged' | 'gone'> {
  const find = () => entries.findBulk(index, index)[0];
  try {
    const { place, bytes } = decodeBatch(await entries.readStubs(index, 1));
    const { segment, position } = find()!;
    return { ...place!, index, segment, position: position + bytes.length };
  } catch (error) {
    if (find() === undefined) return 'gone';
    if (isCorrupt(error)) return 'damaged';
    throw error;
  }
}
