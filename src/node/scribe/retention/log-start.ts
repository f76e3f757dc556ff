/**
 * Carries out what plan.ts decides: drops the start of the log and old snapshots, and tells how much of the
 * disk the log must leave. It never drops an entry unless a whole, verified snapshot on the same disk covers it (R24).
 */
import type { Clock } from '../../../base/clock.ts';
import type { Index } from '../../../core/types.ts';
import type { ScribeStatus } from '../../../net/status/status.ts';
import type { ObjectStore, VerifiedSnapshot } from '../../../storage/blobs/object-store.ts';
import { codeOf } from '../../../storage/file-errors.ts';
import { BLOB_BLOCK_BYTES } from '../../../wire/blob.ts';
import type { BlobStore } from '../blobs/store.ts';
import type { DiskBudget, DiskSpace } from '../disk-budget.ts';
import type { ScribeDriver } from '../driver.ts';
import { type JournalStore, reaches } from '../log-store.ts';
import type { Holds } from './holds.ts';
import { type KeptSnapshot, nextStart, type RetentionFacts, snapshotsToDrop, type Unarchived } from './plan.ts';

/** The log may grow by so much before the plan is made again, and before the free space is read again. */
const PLAN_SEGMENTS = 1 / 256;
const MEASURE_SEGMENTS = 1 / 8;
/** Of a piece of an out-of-line value that is in use, only so much counts towards the next snapshot: that frees none of it, and no replay reads it. */
const MAX_COUNTED_BYTES = 64 * 1024;
/** A plan costs more than a large append. So a log that grows fast is planned for only this often. */
const PLAN_MILLIS = 100;

export interface LogStartParts {
  readonly log: JournalStore;
  readonly store: ObjectStore;
  readonly driver: ScribeDriver;
  readonly budget: DiskBudget;
  readonly holds: Holds;
  readonly archive: Unarchived;
  readonly clock: Pick<Clock, 'now'>;
  blobs(): BlobStore;
}

interface Kept extends KeptSnapshot {
  readonly verified: VerifiedSnapshot;
}

// Decides when a disk is short of space, and how much of it the log must leave to the snapshot that will free it.

/** Always left: for a small snapshot, and as much in the journal for the entries with which a leader begins or members are changed. */
const MIN_HEADROOM_SEGMENTS = 1 / 16;
/** Dropping less log than this frees nothing worth a snapshot. Such a log may grow, or no data could be removed. */
const MIN_LOG_SEGMENTS = 1 / 8;
/** The next snapshot is expected to be larger than the last by this part of the log since. */
const GROWTH = 1 / 4;

interface DiskFacts extends DiskSpace {
  /** Size of the newest snapshot, and of the log after it. */
  readonly snapshotBytes: number;
  readonly logBytes: number;
  /** What the next data blobs need, if named logs store any. */
  readonly dataBlobBytes?: number;
}

/** True if a snapshot may not fit, should the state have grown by all of the log. History is then given up. */
export const isShortOfSpace = ({ freeBytes, segmentBytes, isFull, snapshotBytes, logBytes }: DiskFacts): boolean =>
  isFull || freeBytes < snapshotBytes + logBytes + segmentBytes;

/** True if the next data blobs may be refused. Appends would stop then, and the log would never grow until it is short of space. */
const crowdsOutDataBlobs = (disk: DiskFacts): boolean =>
  (disk.dataBlobBytes ?? 0) > 0 && disk.freeBytes < reserveOf(disk) + (disk.dataBlobBytes ?? 0);

/** True if a snapshot should be taken before the log has reached its bound. */
export const wantsSnapshot = (disk: DiskFacts): boolean =>
  (isShortOfSpace(disk) || crowdsOutDataBlobs(disk)) &&
  disk.logBytes >= Math.max(MIN_LOG_SEGMENTS * disk.segmentBytes, disk.isFull ? 0 : disk.snapshotBytes / 2);

/** The space to set aside for the next snapshot. While there is plenty, it only guards against others who fill the disk. */
export function snapshotReserveOf({ freeBytes, segmentBytes, snapshotBytes, logBytes }: DiskFacts): number {
  const stepBytes = MIN_HEADROOM_SEGMENTS * segmentBytes;
  if (logBytes < MIN_LOG_SEGMENTS * segmentBytes) return stepBytes;
  const expectedBytes = stepBytes * Math.ceil(1 + (snapshotBytes + GROWTH * logBytes) / stepBytes);
  return freeBytes > 2 * expectedBytes + 16 * segmentBytes ? Math.min(expectedBytes, segmentBytes) : expectedBytes;
}

/** What data blobs must leave free: so much that the log can go on, and is not short of space. */
const reserveOf = ({ segmentBytes, snapshotBytes, logBytes }: DiskFacts): number =>
  snapshotBytes + logBytes + 2 * segmentBytes;

export class LogStart {
  readonly #parts: LogStartParts;
  readonly #segmentBytes: number;
  /** The snapshot that the core was last told to start at. The journal follows late if its disk is full. */
  #told: VerifiedSnapshot | null = null;
  /** When this process has first seen each snapshot verified. By the time of day, one wrong clock would drop history. */
  #knownSince = new Map<VerifiedSnapshot['id'], number>();
  #isJournalBehind = false;
  #durableWriteSequence = 0;
  #isKeeping = false;
  /** Set while the log's start is planned just after the out-of-line values before this snapshot were kept, as far as they could be. */
  #keptFor: Kept | null = null;
  #isReserving = false;
  #isReserveShort = false;
  #plannedAt = 0;
  #plannedMillis = 0;
  #measuredAt = 0;

  constructor(parts: LogStartParts) {
    this.#parts = parts;
    this.#segmentBytes = parts.budget.space().segmentBytes;
  }

  get status(): Pick<ScribeStatus, 'logBytesSinceSnapshot' | 'isShortOfSpace' | 'archivedIndex'> {
    const disk = this.#disk();
    const { archived } = this.#parts.archive;
    return {
      logBytesSinceSnapshot: Math.max(0, disk.logBytes - this.#uncountedBytes),
      isShortOfSpace: wantsSnapshot(disk),
      ...(Number.isFinite(archived) && { archivedIndex: archived }),
    };
  }

  /** False if an object of this size cannot fit. */
  hasSpaceFor(bytes: number): boolean {
    return bytes <= this.#disk().freeBytes;
  }

  /** How many bytes data blobs may take if the file system has `freeBytes`. Negative if the log needs more than there is. */
  headroomForDataBlobs(freeBytes: number): number {
    const disk = this.#disk(freeBytes);
    return disk.freeBytes - reserveOf(disk);
  }

  /** Call this when journal records have become durable, with the last one's write sequence number if it is known. */
  durable(writeSequence = 0): void {
    this.#durableWriteSequence = Math.max(this.#durableWriteSequence, writeSequence);
    const { position } = this.#parts.log.sizes;
    if (position - this.#measuredAt >= MEASURE_SEGMENTS * this.#segmentBytes) {
      this.#measuredAt = position;
      this.#parts.budget.remeasure();
    }
    const hasGrown = position - this.#plannedAt >= PLAN_SEGMENTS * this.#segmentBytes;
    const isDue = hasGrown && this.#parts.clock.now() - this.#plannedMillis >= PLAN_MILLIS;
    if (this.#isJournalBehind || isDue) this.moveUp();
  }

  /** Call this at the start, when the snapshots or the free space have changed, and from time to time. */
  moveUp(): void {
    const { log, store, driver } = this.#parts;
    if (driver.stopped) return;
    this.#plannedAt = log.sizes.position;
    this.#plannedMillis = this.#parts.clock.now();
    const disk = this.#disk();
    this.#reserve(disk);
    const before = this.#facts(disk);
    // The snapshot at the start also tells the core its configuration, which it may have lost with an earlier copy.
    const start = nextStart(before) ?? before.snapshots.findLast((it) => it.isWhole && it.index === before.logStart);
    if (
      start !== undefined &&
      start.verified.id !== this.#told?.id &&
      start.index >= this.#toldIndex &&
      this.#hasKept(start)
    ) {
      this.#told = start.verified;
      this.#parts.blobs().scanner.skipTo(start.index);
      driver.step({ kind: 'snapshot', snapshot: start.verified.snapshot });
      if (!start.isReached) this.#parts.blobs().missed();
    }
    const after = this.#facts(disk);
    this.#isJournalBehind = after.logStart < this.#toldIndex || this.#durableWriteSequence < log.startWriteSequence;
    if (!this.#isJournalBehind) for (const { verified } of snapshotsToDrop(after)) store.drop(verified.id);
  }

  /**
   * The out-of-line values in the log are kept before it is dropped. A snapshot is verified only when a quorum has done that, so a scribe that
   * has no room to do it goes on.
   */
  #hasKept(start: Kept): boolean {
    const { index, isReached } = start;
    const { scanner } = this.#parts.blobs();
    if (this.#isKeeping) return false;
    if ((this.#keptFor?.index === index && this.#keptFor.isReached === isReached) || !scanner.needsLog(index))
      return true;
    this.#isKeeping = true;
    const end = (goesOn: boolean): void => {
      this.#isKeeping = false;
      this.#keptFor = start;
      if (goesOn) this.moveUp();
      this.#keptFor = null;
    };
    scanner
      .scan(isReached ? index : undefined)
      .finally(() => scanner.keep())
      .then(
        () => end(true),
        (error: unknown) => end(codeOf(error) === 'NO_SPACE'),
      );
    return false;
  }

  /** Commands wait while there is no room for the snapshot that is to follow them. */
  #reserve(disk: DiskFacts): void {
    const { log, store, budget, blobs } = this.#parts;
    const minBytes = MIN_HEADROOM_SEGMENTS * disk.segmentBytes;
    const bytes = store.unverified.length > 0 ? minBytes : snapshotReserveOf(disk);
    const waits = this.#isReserveShort && bytes > Math.max(minBytes, budget.reservedBytes);
    log.headroomBytes = waits ? 2 * disk.segmentBytes : minBytes;
    if (budget.fileSystemBytes < bytes - budget.reservedBytes + (disk.dataBlobBytes ?? 0)) budget.giveUpFreeSegments();
    if (this.#isReserving || bytes === budget.reservedBytes || blobs().objects.arriving.size > 0) return;
    this.#isReserving = true;
    void budget.reserve(bytes).then((isDone) => {
      this.#isReserving = false;
      this.#isReserveShort = !isDone;
    });
  }

  get #uncountedBytes(): number {
    const { files, newest } = this.#parts.store;
    return files.kept
      .runsAfter(newest?.id.index ?? 0)
      .reduce((sum, { blocks }) => sum + Math.max(0, blocks * BLOB_BLOCK_BYTES - MAX_COUNTED_BYTES), 0);
  }

  get #toldIndex(): Index {
    return this.#told?.snapshot.id.index ?? 0;
  }

  #disk(fileSystemBytes?: number): DiskFacts {
    const { budget, log, store } = this.#parts;
    const { newest } = store;
    return {
      ...budget.space(fileSystemBytes),
      snapshotBytes: newest?.bytes ?? 0,
      logBytes: log.sizes.after(newest?.id.index ?? 0),
      dataBlobBytes: this.#parts.blobs().dataBlobs.wantedBytes,
    };
  }

  #facts(disk: DiskFacts): RetentionFacts<Kept> {
    const { log, store, driver, holds, archive, clock } = this.#parts;
    const sublog = log.state();
    const logStart = sublog.logStart.index;
    const now = clock.now();
    this.#knownSince = new Map(store.verified.map(({ id }) => [id, this.#knownSince.get(id) ?? now]));
    const snapshots = store.verified.map((verified): Kept => {
      const { snapshot, retention } = verified;
      const { index } = snapshot.id;
      return {
        verified,
        index,
        bytes: snapshot.bytes,
        isWhole: verified.isWhole && (index <= logStart || driver.core.takes(snapshot)),
        retention,
        ageMillis: now - this.#knownSince.get(verified.id)!,
        logBytes: log.sizes.after(index),
        isReached: reaches(sublog, snapshot.id),
      };
    });
    const firstDamaged = Math.min(...driver.core.damaged.map(({ from }) => from));
    const { archived, maxUnarchivedBytes } = archive;
    return {
      logStart,
      snapshots,
      holds: holds.indexes,
      archived,
      maxUnarchivedBytes,
      unarchivedBytes: log.sizes.after(archived),
      firstDamaged,
      isShortOfSpace: isShortOfSpace(disk),
      crowdsOutDataBlobs: crowdsOutDataBlobs(disk),
    };
  }
}
