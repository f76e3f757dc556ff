/**
 * Scans the committed log on this disk for the bulk batches that carry out-of-line values. The scanner reads only each
 * batch's stub (its header), never the content. A value is not copied. Its position in a journal segment is registered
 * as a part of its data blob, and the journal is prevented from reusing that segment (storage/blobs/kept-segments.ts).
 *
 * Before the scribe drops entries from its log, it calls `keep()`, which makes the registered positions durable.
 *
 * The scanner must never process an uncommitted entry, because a new leader may still replace that entry.
 */
import { systemClock } from '../../../base/clock.ts';
import { Semaphore } from '../../../base/concurrency.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import { assert } from '../../../core/assert.ts';
import { MAX_INTEGER } from '../../../core/limits.ts';
import type { Batch, EntryId, Index } from '../../../core/types.ts';
import { isCorrupt } from '../../../net/rpc/blobs.ts';
import type { BlobFiles } from '../../../storage/blobs/blob-files.ts';
import type { Run } from '../../../storage/blobs/kept-segments.ts';
import { decodeBatch, STUB_BYTES } from '../../../wire/batch/batch.ts';
import { blocksIn } from '../../../wire/blob.ts';
import type { JournalStore } from '../log-store.ts';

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

  /** True if the unscanned part of the log, committed or not, may hold more out-of-line values of this data blob. */
  mayBring(dataBlob: number): boolean {
    return dataBlob >= this.#lastDataBlob && this.#next(this.scanned, MAX_INTEGER) !== undefined;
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
    if (this.#next(this.scanned, through) !== undefined) await this.#turn.run(1, () => this.#scan(through));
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
      await new Promise<void>((resolve) => {
        const wake = (): void => {
          cancel();
          this.#waiting.delete(wake);
          resolve();
        };
        const cancel = systemClock.setTimer(end - systemClock.now(), wake);
        this.#waiting.add(wake);
      });
    }
    return true;
  }

  /**
   * Durably saves the positions of the scanned out-of-line values, so that their entries can be dropped from the log.
   * Rejects with CORRUPT while a damaged batch may still be repaired, or with an error of the file system.
   */
  keep(): Promise<void> {
    return this.#turn.run(1, async () => {
      const { scanned } = this;
      this.#isSaveDue = true;
      for (const index of this.#damaged.keys()) await this.#take(index);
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

  /** Finds the first bulk batch with an index greater than `after` and at most `through`. */
  #next(after: Index, through: Index) {
    return after < through ? this.#options.entries.findBulk(after + 1, through) : undefined;
  }

  async #scan(through: Index): Promise<void> {
    for (
      let found = this.#next(this.scanned, through);
      found !== undefined;
      found = this.#next(this.scanned, through)
    ) {
      assert(found.index <= through, 'the scanner takes no entry beyond the committed part of the log');
      await this.#take(found.index);
      this.scanned = Math.max(this.scanned, found.index);
    }
  }

  /** Registers the out-of-line value in the bulk batch at `index`. */
  async #take(index: Index): Promise<void> {
    const { entries, files, wants } = this.#options;
    const bulk = await bulkAt(entries, index);
    if (bulk !== 'damaged') this.#damaged.delete(index);
    else if (!this.#damaged.has(index)) this.#damaged.set(index, systemClock.now());
    if (typeof bulk === 'string') return;
    const { run } = bulk;
    this.#lastDataBlob = Math.max(this.#lastDataBlob, run.dataBlob === 0 ? index : run.dataBlob);
    if (run.blocks === 0 || !wants(run.dataBlob)) return;
    await files.kept.hold(run.segment);
    // Journal compaction may have moved the batch and freed its segment before `hold` could protect that segment. If
    // the batch has moved, start over.
    if (this.#next(index - 1, index)?.segment !== run.segment) await this.#take(index);
    else if (wants(run.dataBlob)) files.addRun(run);
  }
}

/**
 * Reads the stub of the bulk batch at `index`, and returns it with the place of its content in the journal (`run`).
 * Returns 'gone' if the log no longer has the batch, and 'damaged' if the stub cannot be read.
 */
export async function bulkAt(
  entries: JournalStore,
  index: Index,
): Promise<(Batch & { readonly run: Run }) | 'damaged' | 'gone'> {
  const find = () => entries.findBulk(index, index);
  try {
    const stub = decodeBatch(await entries.readStubs(index, 1));
    const { dataBlob, offset, length } = stub.place!;
    const { segment, position } = find()!;
    return {
      run: {
        dataBlob,
        block: blocksIn(offset),
        blocks: blocksIn(length),
        index,
        segment,
        position: position + STUB_BYTES,
      },
      ...stub,
    };
  } catch (error) {
    if (find() === undefined) return 'gone';
    if (isCorrupt(error)) return 'damaged';
    throw error;
  }
}
