/**
 * Follows the committed log on this disk for its bulk batches. An out-of-line value becomes a part of its data blob where it lies, and a plan is
 * handed on. It reads only their stubs, and must never take an entry that may still be replaced.
 */
import { systemClock } from '../../../base/clock.ts';
import { Semaphore } from '../../../base/concurrency.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import { MAX_INTEGER } from '../../../core/limits.ts';
import type { Batch, EntryId, Index } from '../../../core/types.ts';
import { isCorrupt } from '../../../net/rpc/blobs.ts';
import type { BlobFiles } from '../../../storage/blobs/blob-files.ts';
import type { Run } from '../../../storage/blobs/kept-segments.ts';
import { decodeBatch, STUB_BYTES } from '../../../wire/batch/batch.ts';
import { blocksIn } from '../../../wire/blob.ts';
import type { JournalStore } from '../log-store.ts';

/** How long a request waits for a log that lags. */
const LAG_MILLIS = 2000;
/** After this time a damaged batch counts as a gap in its data blob. If it is lost everywhere, only a snapshot gets past it. */
const REPAIR_MILLIS = 30_000;

export interface ScannerOptions {
  readonly entries: JournalStore;
  readonly files: BlobFiles;
  /** The last entry that is both on this disk and known to be committed. */
  reached(): Index;
  /** Whether this entry is durable in the log, or lies before its start. */
  has(entry: EntryId): boolean;
  wants(dataBlob: number): boolean;
  planned(dataBlob: number, index: Index): void;
}

export class BulkScanner {
  /** All bulk batches up to this entry were seen, or have left the log. */
  scanned: Index = 0;
  readonly #options: ScannerOptions;
  readonly #turn = new Semaphore(1);
  readonly #waiting = new Set<() => void>();
  /** The batches that could not be read, and since when. */
  readonly #damaged = new Map<Index, number>();
  #isSaveDue = false;
  #keptThrough: Index = 0;
  #lastDataBlob = 0;
  #isFollowing = false;

  constructor(options: ScannerOptions) {
    this.#options = options;
  }

  /** Whether the log may have out-of-line values of this data blob that were not seen yet, committed or not. */
  mayBring(dataBlob: number): boolean {
    return dataBlob >= this.#lastDataBlob && this.#next(this.scanned, MAX_INTEGER) !== undefined;
  }

  /** Whether dropping the log up to this entry would lose out-of-line values. */
  needsLog(through: Index): boolean {
    return this.#next(this.#keptThrough, through) !== undefined;
  }

  /** Call this when the log may have grown, or more of it may be committed. A scan that fails is made again by the next call. */
  heardLog(): void {
    for (const wake of this.#waiting) wake();
    if (this.#isFollowing) return;
    this.#isFollowing = true;
    const end = (): boolean => (this.#isFollowing = false);
    this.scan().then(end, end);
  }

  /** `through` must be committed. Rejects with an error of the journal or of the file system. */
  async scan(through = this.#options.reached()): Promise<void> {
    if (this.#next(this.scanned, through) !== undefined) await this.#turn.run(1, () => this.#scan(through));
    this.scanned = Math.max(this.scanned, through);
  }

  /** Scans up to an entry that is committed, even if this scribe has not heard so. Rejects with BEYOND_TAIL if it does not come. */
  async reach(entry: EntryId): Promise<void> {
    if (!(await this.until(() => this.#options.has(entry))))
      throw new ScriptoriumError('BEYOND_TAIL', `this scribe does not have entry ${entry.index} yet`);
    await this.scan(entry.index);
  }

  /** Follows the log until `holds` returns true. Resolves with false if that takes too long. */
  async until(holds: () => boolean): Promise<boolean> {
    const end = systemClock.now() + LAG_MILLIS;
    for (await this.scan(); !holds(); await this.scan()) {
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

  /** Resolves when the out-of-line values that were scanned no longer need the log. */
  keep(): Promise<void> {
    return this.#turn.run(1, async () => {
      const { scanned } = this;
      this.#isSaveDue = true;
      for (const index of this.#damaged.keys()) await this.#take(index);
      await this.#options.files.kept.save();
      for (const [index, since] of this.#damaged)
        if (systemClock.now() - since < REPAIR_MILLIS)
          throw new ScriptoriumError('CORRUPT', `entry ${index} is damaged here, and is being repaired`);
      this.#isSaveDue = false;
      this.#keptThrough = scanned;
    });
  }

  /** Call this before the log's start moves here. Until the journal has followed, it may have entries that were never committed. */
  skipTo(index: Index): void {
    this.scanned = Math.max(this.scanned, index);
  }

  sweep(): Promise<void> {
    return this.#turn.run(1, () => this.#options.files.kept.sweep());
  }

  /** Repeats a `keep` that has failed. */
  async keepIfDue(): Promise<void> {
    if (this.#isSaveDue) await this.keep();
  }

  /** Resolves when the work so far has ended. */
  settled(): Promise<void> {
    return this.#turn.run(1, async () => {});
  }

  #next(after: Index, through: Index) {
    return after < through ? this.#options.entries.findBulk(after + 1, through) : undefined;
  }

  async #scan(through: Index): Promise<void> {
    for (
      let found = this.#next(this.scanned, through);
      found !== undefined;
      found = this.#next(this.scanned, through)
    ) {
      await this.#take(found.index);
      this.scanned = Math.max(this.scanned, found.index);
    }
  }

  async #take(index: Index): Promise<void> {
    const { entries, files, wants, planned } = this.#options;
    const bulk = await bulkAt(entries, index);
    if (bulk !== 'damaged') this.#damaged.delete(index);
    else if (!this.#damaged.has(index)) this.#damaged.set(index, systemClock.now());
    if (typeof bulk === 'string') return;
    const { kind, run } = bulk;
    if (kind === 'plan') return planned(run.dataBlob, index);
    this.#lastDataBlob = Math.max(this.#lastDataBlob, run.dataBlob === 0 ? index : run.dataBlob);
    if (run.blocks === 0 || !wants(run.dataBlob)) return;
    await files.kept.hold(run.segment);
    // The journal may have moved the batch, and given its segment up before it was held.
    if (this.#next(index - 1, index)?.segment !== run.segment) await this.#take(index);
    else if (wants(run.dataBlob)) files.addRun(run);
  }
}

/** Reads the stub of the bulk batch at this index, and tells where its content lies. */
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
