/**
 * Tracks the free space of a scribe's disk. That space is in three places: in the file system, in segment files that
 * the journal keeps for reuse, and in a reserve file, which holds room for the snapshot and the compaction that
 * will free a full disk.
 *
 * The `DiskBudget` belongs to the scribe's host (host.ts), which owns the disk. Each shard's log (log.ts) measures and
 * reserves space through its own `ShardBudget`. It is the log that decides what to do about a shortage
 * (retention/log-start.ts). Shards must not count on the same free bytes. So each shard has its own reserve file, and
 * declares what it needs for its next snapshot. The other shards do not see those bytes as free.
 *
 * While space is plentiful, the budget also lets the idle journal prepare segments in advance.
 */

import type { Clock } from '../../base/clock.ts';
import type { BlobDisk } from '../../storage/blobs/blob-files.ts';
import type { BlobFolder } from '../../storage/blobs/folder.ts';
import { freeBytes } from '../../storage/device.ts';
import type { Journal } from '../../storage/journal.ts';
import { defaultQuotaOf } from './retention/quota.ts';

const POLL_MILLIS = 5000;
/** An idle journal prepares this much. With the default settings, a log reuses its segments once it has that size. */
const PREPARED_BYTES = 512 * 1024 * 1024;
/** The prepared segments take at most this share of the disk's free space. */
const PREPARED_SHARE = 1 / 16;
/** A scribe prepares no further files until it has run this long, so that short-lived clusters do not pay for them. */
const PREPARE_AFTER_MILLIS = 60_000;
/** Free space counts as spare only beyond this many segments, which the journal and compaction need for their work. */
const WORKING_SEGMENTS = 4;

/** Returns the argument of `Journal.prepareWhileIdle` for a scribe that has run for `runningMillis`. */
export function segmentsToPrepare({ freeBytes, segmentBytes, isFull }: DiskSpace, runningMillis: number): number {
  if (isFull) return 0;
  if (runningMillis < PREPARE_AFTER_MILLIS || !Number.isFinite(freeBytes)) return 1;
  return Math.max(1, Math.floor(Math.min(PREPARED_BYTES, PREPARED_SHARE * freeBytes) / segmentBytes));
}

/** Polls the file system's free space in the background, so that no caller has to wait for a disk that hangs. */
export class FreeSpaceMeter {
  readonly #directory: string;
  readonly #clock: Pick<Clock, 'setTimer'>;
  readonly #measured: () => void;
  #freeBytes: number | null = null;
  #cancelPoll: () => void = () => {};
  #isMeasuring = false;
  #isStopped = false;

  /** `measured` is called each time that `freeBytes` has been updated. */
  constructor(directory: string, clock: Pick<Clock, 'setTimer'>, measured: () => void) {
    this.#directory = directory;
    this.#clock = clock;
    this.#measured = measured;
  }

  /** The bytes that this process may still use, as last measured. Null before the first result, or if unknown. */
  get freeBytes(): number | null {
    return this.#freeBytes;
  }

  /** Measures the free bytes now and returns them, without updating `freeBytes`. */
  read(): Promise<number | null> {
    return freeBytes(this.#directory);
  }

  /** Updates `freeBytes` now, and from then on every few seconds. Never rejects. */
  async measure(): Promise<void> {
    if (this.#isMeasuring) return;
    this.#isMeasuring = true;
    this.#cancelPoll();
    this.#freeBytes = await this.read();
    this.#isMeasuring = false;
    if (this.#isStopped) return;
    this.#cancelPoll = this.#clock.setTimer(POLL_MILLIS, () => void this.measure());
    this.#measured();
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelPoll();
  }
}

export interface DiskSpace {
  /** Free space in the file system, in the reserve and in the journal's free segments; infinite if it is not known. */
  readonly freeBytes: number;
  readonly segmentBytes: number;
  /** True if the journal has failed to get another segment. */
  readonly isFull: boolean;
}

type Meter = Pick<FreeSpaceMeter, 'freeBytes' | 'read' | 'measure'>;
type SegmentPool = Pick<Journal, 'stats' | 'prepareWhileIdle' | 'giveUpFreeSegments' | 'reclaim'>;

/** The free space of a disk, for all its shards. */
export class DiskBudget {
  readonly #meter: Meter;
  readonly #journal: SegmentPool;
  readonly #blobs: BlobDisk;
  readonly #shards = new Map<number, ShardBudget>();

  constructor(meter: Meter, journal: SegmentPool, blobs: BlobDisk) {
    this.#meter = meter;
    this.#journal = journal;
    this.#blobs = blobs;
    blobs.kept.spareBytes = () => {
      const { freeBytes, segmentBytes } = this.space();
      return freeBytes - this.owedBytes() - WORKING_SEGMENTS * segmentBytes;
    };
  }

  /**
   * Returns a new budget for a shard, in place of any earlier budget of that shard.
   * @param quota Returns the `quotaBytes` of the shard's machine, or undefined for the default quota.
   */
  forShard(shard: number, quota: () => number | undefined): ShardBudget {
    const budget = new ShardBudget(this, this.#blobs.forShard(shard).folder, quota);
    this.#shards.set(shard, budget);
    return budget;
  }

  /** Stops holding space for a shard that was deleted. */
  removeShard(shard: number): void {
    this.#shards.delete(shard);
  }

  /** True if the disk has more shards than shard 0. */
  get isShared(): boolean {
    return this.#shards.size > 1;
  }

  /** Free space in the file system alone, as last measured; infinite if it is not known. */
  get fileSystemBytes(): number {
    return this.#meter.freeBytes ?? Number.POSITIVE_INFINITY;
  }

  /** Adds up the free space in the file system and in the journal's free segments. No reserve file counts. */
  space(fileSystemBytes = this.fileSystemBytes): DiskSpace {
    const { segmentBytes, freeSegments, shortage } = this.#journal.stats();
    return { freeBytes: fileSystemBytes + freeSegments * segmentBytes, segmentBytes, isFull: shortage === 'NO_SPACE' };
  }

  /** Returns how many bytes the shards need beyond what their reserve files hold, leaving out the shard `except`. */
  owedBytes(except?: ShardBudget): number {
    let bytes = 0;
    for (const shard of this.#shards.values())
      if (shard !== except) bytes += Math.max(0, shard.neededBytes - shard.reservedBytes);
    return bytes;
  }

  /** Like `fileSystemBytes`, but asks the system now. */
  async readFileSystemBytes(): Promise<number> {
    return (await this.#meter.read()) ?? Number.POSITIVE_INFINITY;
  }

  /** Updates `fileSystemBytes` in the background, without waiting for the next poll. Call this after large writes. */
  remeasure(): void {
    void this.#meter.measure();
  }

  /**
   * Tells the journal how many segments to prepare while it is idle. Call this after each measurement.
   *
   * A shared journal is slow to copy a quiet shard's entries out of old segments. If space is short, this also tells the
   * journal to copy those entries now, because the old segments may be what keeps data blobs from fitting.
   */
  prepareSegments(runningMillis: number): void {
    const space = this.#shards.get(0)?.space() ?? this.space();
    this.#journal.prepareWhileIdle(segmentsToPrepare(space, runningMillis));
    if (this.isShared && this.#blobs.kept.spareBytes() < 0) this.#journal.reclaim();
  }

  /** Returns the journal's free segments to the file system, where blobs can use their space. */
  giveUpFreeSegments(): void {
    this.#journal.giveUpFreeSegments();
  }
}

/** One shard's view of the disk. Methods without a comment are those of `DiskBudget`. */
export class ShardBudget {
  /** What the shard needs for its next snapshot and for compaction. retention/log-start.ts sets it. */
  neededBytes = 0;
  readonly #disk: DiskBudget;
  readonly #folder: BlobFolder;
  readonly #quota: () => number | undefined;
  /** When `wantsMeasurement` last returned true. Minus infinity if the shard has asked for a measurement since. */
  #heardMillis = Number.NEGATIVE_INFINITY;
  #wasFull = false;

  constructor(disk: DiskBudget, folder: BlobFolder, quota: () => number | undefined) {
    this.#disk = disk;
    this.#folder = folder;
    this.#quota = quota;
  }

  get shard(): number {
    return this.#folder.shard;
  }

  get fileSystemBytes(): number {
    return this.#disk.fileSystemBytes;
  }

  /** The current size of the shard's reserve file. */
  get reservedBytes(): number {
    return this.#folder.reservedBytes;
  }

  /** True if the shard has a quota. Shard 0 has none while it is alone on the disk. */
  get hasQuota(): boolean {
    return this.shard !== 0 || this.#disk.isShared;
  }

  /** Returns the quota of a shard that has one, given what the shard uses, and the result of `space`. */
  quotaOf(usedBytes: number, space: DiskSpace): { readonly bytes: number; readonly isDefault: boolean } {
    const bytes = this.#quota();
    return { bytes: bytes ?? defaultQuotaOf(usedBytes, space), isDefault: bytes === undefined };
  }

  /**
   * Adds up the space that is free for this shard, given that the file system has `fileSystemBytes` free. That includes
   * the shard's own reserve, and excludes what the other shards need.
   */
  space(fileSystemBytes = this.fileSystemBytes): DiskSpace {
    const space = this.#disk.space(fileSystemBytes);
    return { ...space, freeBytes: this.reservedBytes + Math.max(0, space.freeBytes - this.#disk.owedBytes(this)) };
  }

  readFileSystemBytes(): Promise<number> {
    return this.#disk.readFileSystemBytes();
  }

  remeasure(): void {
    this.#heardMillis = Number.NEGATIVE_INFINITY;
    this.#disk.remeasure();
  }

  /**
   * True if the shard should act on the measurement that has just ended. A busy shard asks for dozens of measurements a
   * second. The other shards act only about once for each poll, and when the journal runs out of room or has room again.
   */
  wantsMeasurement(nowMillis: number): boolean {
    if (!this.#disk.isShared) return true;
    const { isFull } = this.#disk.space();
    if (isFull === this.#wasFull && nowMillis - this.#heardMillis < POLL_MILLIS / 2) return false;
    this.#wasFull = isFull;
    this.#heardMillis = nowMillis;
    return true;
  }

  /** Resizes the shard's reserve file. Resolves with false if the disk has no room for that size. */
  reserve(bytes: number): Promise<boolean> {
    return this.#folder.reserve(bytes);
  }

  giveUpFreeSegments(): void {
    this.#disk.giveUpFreeSegments();
  }
}
