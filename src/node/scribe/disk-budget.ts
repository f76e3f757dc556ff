/**
 * Tracks the free space of a scribe's disk. That space is in three places: in the file system, in segment files that
 * the journal keeps for reuse, and in a reserve file, which holds room for the snapshot and the compaction that
 * will free a full disk.
 *
 * The budget belongs to the scribe's host (host.ts), which owns the disk. The scribe's log (log.ts) uses the budget to
 * measure and to reserve space. It is the log that decides what to do about a shortage (retention/log-start.ts).
 */

import type { Clock } from '../../base/clock.ts';
import type { BlobFolder } from '../../storage/blobs/folder.ts';
import { freeBytes } from '../../storage/device.ts';
import type { Journal } from '../../storage/journal.ts';

const POLL_MILLIS = 5000;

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

export class DiskBudget {
  readonly #meter: FreeSpaceMeter;
  readonly #journal: Pick<Journal, 'stats' | 'giveUpFreeSegments'>;
  readonly #folder: Pick<BlobFolder, 'reserve' | 'reservedBytes'>;

  constructor(meter: FreeSpaceMeter, journal: Journal, folder: BlobFolder) {
    this.#meter = meter;
    this.#journal = journal;
    this.#folder = folder;
  }

  /** Free space in the file system alone, as last measured; infinite if it is not known. */
  get fileSystemBytes(): number {
    return this.#meter.freeBytes ?? Number.POSITIVE_INFINITY;
  }

  /** The current size of the reserve file. */
  get reservedBytes(): number {
    return this.#folder.reservedBytes;
  }

  /** Adds up the free space in all three places, given that the file system has `fileSystemBytes` free. */
  space(fileSystemBytes = this.fileSystemBytes): DiskSpace {
    const { segmentBytes, freeSegments, shortage } = this.#journal.stats();
    return {
      freeBytes: fileSystemBytes + this.reservedBytes + freeSegments * segmentBytes,
      segmentBytes,
      isFull: shortage === 'NO_SPACE',
    };
  }

  /** Like `fileSystemBytes`, but asks the system now. */
  async readFileSystemBytes(): Promise<number> {
    return (await this.#meter.read()) ?? Number.POSITIVE_INFINITY;
  }

  /** Updates `fileSystemBytes` in the background, without waiting for the next poll. Call this after large writes. */
  remeasure(): void {
    void this.#meter.measure();
  }

  /** Resizes the reserve file. Resolves with false if the disk has no room for that size. */
  reserve(bytes: number): Promise<boolean> {
    return this.#folder.reserve(bytes);
  }

  /** Returns the journal's free segments to the file system, where blobs can use their space. */
  giveUpFreeSegments(): void {
    this.#journal.giveUpFreeSegments();
  }
}
