/**
 * Keeps a scribe's disk from filling up. It has three jobs:
 * - It drops old log entries and old snapshots, as plan.ts decides. This is called retention. An entry is dropped only
 *   if an intact, verified snapshot on the same disk covers it (R24). If the entry has an out-of-line value, the scribe
 *   first tries to preserve that value.
 * - It holds space for the next snapshot in a reserve file ("the reserve"). Entries can be dropped only after a
 *   snapshot is stored, so without the reserve, a disk that the log had filled could never be freed. While the space
 *   cannot be reserved, commands wait.
 * - It holds space for the compaction of data blobs in the same file. Deleted records give their space back only after
 *   the live records beside them were copied. The space is held in a file, and not merely left free, because other
 *   scribes or programs may share the disk.
 *
 * A shard that shares the disk with others also has a quota (quota.ts). The quota counts as a second, smaller disk:
 * whichever of the two is short of space decides.
 *
 * `moveUp` does all jobs once. log.ts calls it whenever the snapshots or the free space change. As the log grows,
 * log.ts calls `durable()`, which runs `moveUp` from time to time.
 *
 * Constants whose names end in `_SEGMENTS` are sizes, measured in segments of the journal.
 */
import type { Alarms } from '../../../base/alarms/alarms.ts';
import { FULL_QUOTA } from '../../../base/alarms/kinds.ts';
import type { Clock } from '../../../base/clock.ts';
import { formatBytes } from '../../../base/format.ts';
import { assert } from '../../../core/assert.ts';
import type { Index } from '../../../core/types.ts';
import type { ScribeStatus } from '../../../net/status/status.ts';
import type { ObjectStore, VerifiedSnapshot } from '../../../storage/blobs/object-store.ts';
import { codeOf } from '../../../storage/file-errors.ts';
import type { BlobStore } from '../blobs/store.ts';
import type { DiskSpace, ShardBudget } from '../disk-budget.ts';
import type { ScribeDriver } from '../driver.ts';
import { type JournalStore, reaches } from '../log-store.ts';
import type { Holds } from './holds.ts';
import { type KeptSnapshot, nextStart, type RetentionFacts, snapshotsToDrop, type Unarchived } from './plan.ts';
import { roomForCommands, segmentWithin } from './quota.ts';

/** Retention runs again when the log has grown by this much. */
const PLAN_SEGMENTS = 1 / 256;
/** The free space is measured again when the log has grown by this much. */
const MEASURE_SEGMENTS = 1 / 8;
/**
 * A snapshot is triggered by the size of the log. In that size, a batch with a live out-of-line value counts as at most
 * this many bytes, because a snapshot would not free the value's space.
 */
const MAX_COUNTED_BYTES = 64 * 1024;
/** The shortest time between retention runs that the log's growth triggers. One run costs more than a large append. */
const PLAN_MILLIS = 100;
/** A shard at its quota goes on for a moment after each snapshot. The alarm lasts this long, so that it does not flap. */
const QUOTA_ALARM_MILLIS = 15_000;

export interface LogStartParts {
  readonly log: JournalStore;
  readonly store: ObjectStore;
  readonly driver: ScribeDriver;
  readonly budget: ShardBudget;
  readonly alarms: Alarms;
  readonly holds: Holds;
  readonly archive: Unarchived;
  readonly clock: Pick<Clock, 'now'>;
  blobs(): BlobStore;
  /** Names the shard in messages, such as `seats/3`. */
  label(): string;
}

interface Kept extends KeptSnapshot {
  readonly verified: VerifiedSnapshot;
}

/**
 * The lower limit for each of these:
 * - The reserve, so that a small snapshot always fits.
 * - The journal's headroom, which is the space that commands must leave free in the journal. The headroom is for the
 *   first entry of a new leader and for membership changes.
 */
const MIN_HEADROOM_SEGMENTS = 1 / 16;
/**
 * A log smaller than this is not worth a snapshot, and gets only the minimum reserve. A larger reserve might not fit on
 * a nearly full disk. All commands would then wait, even the commands that would free space by deleting data.
 */
const MIN_LOG_SEGMENTS = 1 / 8;
/** The expected size of the next snapshot is `snapshotBytes + GROWTH * logBytes`; see `DiskFacts`. */
const GROWTH = 1 / 4;

interface DiskFacts extends DiskSpace {
  /** The space that the newest snapshot needs by itself. The next snapshot may be unable to reuse any of its chunks. */
  readonly snapshotBytes: number;
  /** Size of the log after the newest snapshot. */
  readonly logBytes: number;
  /** The space that the next data blobs are expected to need; 0 or absent if the cluster stores none. */
  readonly dataBlobBytes?: number;
  /** The size of the largest data blob on the disk, and of all together; absent if there is none. */
  readonly dataBlobSizes?: { readonly largestBytes: number; readonly totalBytes: number };
}

/** A shard's quota, described as if it were a disk. `isFull` is true if commands must wait. */
interface Quota extends DiskFacts {
  readonly bytes: number;
  readonly isDefault: boolean;
  readonly usedBytes: number;
  /** By how many bytes commands may still lengthen the log. */
  readonly roomBytes: number;
}

/**
 * True if the next snapshot might not fit, assuming that the state has grown by the whole size of the log. The scribe
 * then drops all entries that a snapshot covers, even if a reader or the archive still wants them.
 */
export const isShortOfSpace = ({ freeBytes, segmentBytes, isFull, snapshotBytes, logBytes }: DiskFacts): boolean =>
  isFull || freeBytes < snapshotBytes + logBytes + segmentBytes;

/**
 * True if the next data blobs may be refused for lack of space. `isShortOfSpace` alone would miss this. Once data blobs
 * are refused, appends to named logs stop, so the scribe's log never grows enough to make `isShortOfSpace` true.
 */
const crowdsOutDataBlobs = (disk: DiskFacts): boolean =>
  (disk.dataBlobBytes ?? 0) > 0 && disk.freeBytes < reserveOf(disk) + (disk.dataBlobBytes ?? 0);

/**
 * True if the disk needs a snapshot to free space now, before the log has reached the size that normally triggers one.
 */
export const wantsSnapshot = (disk: DiskFacts): boolean =>
  (isShortOfSpace(disk) || crowdsOutDataBlobs(disk)) &&
  disk.logBytes >= Math.max(MIN_LOG_SEGMENTS * disk.segmentBytes, disk.isFull ? 0 : disk.snapshotBytes / 2);

const nextSnapshotBytesOf = ({ snapshotBytes, logBytes }: DiskFacts): number => snapshotBytes + GROWTH * logBytes;
const isWorthSnapshot = ({ logBytes, segmentBytes }: DiskFacts): boolean => logBytes >= MIN_LOG_SEGMENTS * segmentBytes;

/**
 * Returns how many bytes to reserve for the next snapshot. On a nearly full disk, that is the snapshot's expected size.
 * With plenty of room, the reserve only guards against other programs that fill the disk, and is at most one segment.
 */
export function snapshotReserveOf(disk: DiskFacts): number {
  const { freeBytes, segmentBytes } = disk;
  const stepBytes = MIN_HEADROOM_SEGMENTS * segmentBytes;
  if (!isWorthSnapshot(disk)) return stepBytes;
  const expectedBytes = stepBytes * Math.ceil(1 + nextSnapshotBytesOf(disk) / stepBytes);
  return freeBytes > 2 * expectedBytes + 16 * segmentBytes ? Math.min(expectedBytes, segmentBytes) : expectedBytes;
}

/**
 * Returns how many bytes to reserve for the compaction of data blobs. In the worst case, freeing one kept segment takes
 * a copy of that segment's data blobs, two of which reach into the neighbouring segments.
 */
function compactionReserveOf({ segmentBytes, dataBlobSizes }: DiskFacts): number {
  const { largestBytes = 0, totalBytes = 0 } = dataBlobSizes ?? {};
  return Math.min(totalBytes, segmentBytes + 2 * largestBytes);
}

/**
 * Returns the space that new data blobs must leave free on the disk, counting the reserve file as free. It is at least
 * one segment more than the threshold of `isShortOfSpace`, so that the log has room to grow. That segment is in
 * addition to the reserve for compaction.
 */
const reserveOf = (disk: DiskFacts): number =>
  disk.snapshotBytes + disk.logBytes + disk.segmentBytes + Math.max(disk.segmentBytes, compactionReserveOf(disk));

const headroomOf = (disk: DiskFacts): number => disk.freeBytes - reserveOf(disk);

export class LogStart {
  readonly #parts: LogStartParts;
  readonly #segmentBytes: number;
  /**
   * The snapshot that was last passed to the core as the new start of the log. On a full disk, the journal may not have
   * recorded that start yet.
   */
  #chosenStart: VerifiedSnapshot | null = null;
  /**
   * When this process first saw each snapshot as verified, by the monotonic clock. Ages are not computed from the time
   * of day, because one wrong clock could then make the scribe drop entries too early.
   */
  #knownSince = new Map<VerifiedSnapshot['id'], number>();
  /** True until the journal has durably moved the log's start to `#chosenStart`. While true, all snapshots are kept. */
  #isJournalBehind = false;
  #durableWriteSequence = 0;
  /** True while `#hasKept` is preserving out-of-line values in the background. */
  #isKeeping = false;
  /**
   * Prevents an endless loop. `moveUp` runs again after each attempt to preserve out-of-line values, and must not
   * repeat the attempt. During that run, this field holds the snapshot that the attempt was for. Otherwise it is null.
   */
  #keptFor: Kept | null = null;
  #isReserving = false;
  /** True if the last attempt to reserve the snapshot's room failed for lack of space. */
  #isReserveShort = false;
  #waitsForReserve = false;
  /** The count of appended bytes (`LogSizes.position`) when `moveUp` last ran. `#plannedMillis` is that run's time. */
  #plannedAt = 0;
  #plannedMillis = 0;
  /** The count of appended bytes when the log's growth last triggered a measurement of the free space. */
  #measuredAt = 0;
  /** True if commands had to wait for the quota when `moveUp` last ran. */
  #wasAtQuota = false;

  constructor(parts: LogStartParts) {
    this.#parts = parts;
    this.#segmentBytes = parts.budget.space().segmentBytes;
    parts.log.headroomBytes = MIN_HEADROOM_SEGMENTS * this.#segmentBytes;
  }

  /** True while commands wait, because the disk has no room for the next snapshot. The disk then counts as full. */
  get waitsForReserve(): boolean {
    return this.#waitsForReserve;
  }

  get status(): Pick<ScribeStatus, 'logBytesSinceSnapshot' | 'isShortOfSpace' | 'archivedIndex' | 'quota'> {
    const disk = this.#disk();
    const quota = this.#quota(disk);
    const { archived } = this.#parts.archive;
    return {
      logBytesSinceSnapshot: Math.max(0, disk.logBytes - this.#uncountedBytes),
      isShortOfSpace: wantsSnapshot(disk) || (quota !== null && wantsSnapshot(quota)),
      ...(quota !== null && {
        quota: {
          bytes: quota.bytes,
          isDefault: quota.isDefault,
          usedBytes: quota.usedBytes,
          isReached: this.#isReached(quota, disk),
        },
      }),
      ...(Number.isFinite(archived) && { archivedIndex: archived }),
    };
  }

  /**
   * True if the fast path needs a new grant, because it would overrun a quota that has shrunk since its grant began. A
   * default quota changes all the time, so this waits until less than a segment of the quota is left.
   */
  get #isGrantTooLarge(): boolean {
    const { quotaPosition, grantedQuotaPosition, sizes } = this.#parts.log;
    const isNear = quotaPosition - sizes.position < this.#segmentBytes;
    return this.#parts.driver.isGranted && isNear && grantedQuotaPosition > quotaPosition;
  }

  /** False if a snapshot or bundle of this size cannot fit on the disk. */
  hasSpaceFor(bytes: number): boolean {
    return bytes <= this.#disk().freeBytes;
  }

  /**
   * Returns how many more bytes data blobs may use if the file system has `freeBytes` free. The result is negative if
   * the log itself is running out of room.
   */
  headroomForDataBlobs(freeBytes: number): number {
    const disk = this.#disk(freeBytes);
    return Math.min(headroomOf(disk), headroomOf(this.#quota(disk) ?? disk));
  }

  /** Describes the shard's quota, for the refusal of a data blob. Null if the disk is the tighter limit. */
  describeQuota(): string | null {
    const disk = this.#disk();
    const quota = this.#quota(disk);
    return quota !== null && headroomOf(quota) < headroomOf(disk) ? this.#describe(quota) : null;
  }

  /**
   * Like `headroomForDataBlobs`, for the output of compaction. That output must leave room only for the next snapshot,
   * and for the journal's next segment if the journal lacks it, because a compaction takes effect through the log.
   */
  roomForCompaction(freeBytes: number): number {
    const disk = this.#disk(freeBytes);
    return disk.freeBytes - snapshotReserveOf(disk) - (disk.isFull ? disk.segmentBytes : 0);
  }

  /**
   * Runs `moveUp` if it is due. Call this when journal records have become durable. Pass the write sequence number of
   * the last such record, if it is known.
   */
  durable(writeSequence = 0): void {
    this.#durableWriteSequence = Math.max(this.#durableWriteSequence, writeSequence);
    const { position } = this.#parts.log.sizes;
    if (position - this.#measuredAt >= MEASURE_SEGMENTS * this.#segmentBytes) {
      // The measurement ends with a run of `moveUp`, so the growth until now needs no run of its own.
      this.#plannedAt = position;
      this.#measuredAt = position;
      this.#parts.budget.remeasure();
    }
    const hasGrown = position - this.#plannedAt >= PLAN_SEGMENTS * this.#segmentBytes;
    const isDue = hasGrown && this.#parts.clock.now() - this.#plannedMillis >= PLAN_MILLIS;
    const hasMetQuota = this.#parts.log.isAtQuota !== this.#wasAtQuota || this.#isGrantTooLarge;
    if (this.#isJournalBehind || isDue || hasMetQuota) this.moveUp();
  }

  /**
   * Runs retention once: resizes the reserve, moves the start of the log to a newer snapshot if plan.ts says so, and
   * drops unneeded snapshots. Call this at startup, periodically, and when the snapshots or the free space change.
   */
  moveUp(): void {
    const { log, store, driver } = this.#parts;
    if (driver.stopped) return;
    // The journal's size includes appends that the fast path has not reported yet. A quota would count them twice.
    if (this.#parts.budget.hasQuota) driver.collectProgress();
    this.#plannedAt = log.sizes.position;
    this.#plannedMillis = this.#parts.clock.now();
    this.#reserve(this.#disk());
    const disk = this.#disk();
    const quota = this.#quota(disk);
    this.#enforce(quota, disk);
    const before = this.#facts(disk, quota);
    // The core learns the cluster's configuration from the snapshot at the start of the log. A damaged snapshot may
    // have been repaired by now, so pass that snapshot to the core even if the start does not move.
    const start =
      nextStart(before) ?? before.snapshots.findLast(({ isWhole, index }) => isWhole && index === before.logStart);
    if (
      start !== undefined &&
      start.verified.id !== this.#chosenStart?.id &&
      start.index >= this.#chosenIndex &&
      this.#hasKept(start)
    ) {
      assert(start.verified.isWhole, 'entries are dropped only for a whole, verified snapshot on the same disk');
      assert(start.index >= before.logStart, 'the start of the log never moves backwards');
      assert(!this.#isKeeping, 'the start of the log does not move while its out-of-line values are being preserved');
      this.#chosenStart = start.verified;
      this.#parts.blobs().scanner.skipTo(start.index);
      driver.step({ kind: 'snapshot', snapshot: start.verified.snapshot });
      if (!start.isReached) this.#parts.blobs().missed();
    }
    const after = this.#facts(disk, quota);
    this.#isJournalBehind = after.logStart < this.#chosenIndex || this.#durableWriteSequence < log.startWriteSequence;
    if (this.#isJournalBehind) return;
    const hadStart = store.atStart(after.logStart) !== null;
    const dropped = snapshotsToDrop(after);
    for (const { verified } of dropped) store.drop(verified.id);
    assert(
      !hadStart || store.atStart(after.logStart) !== null,
      'the snapshot at the start of the log is never dropped',
    );
    // The files of dropped snapshots are deleted in the background, and commands may wait for their space.
    if (this.#wasAtQuota && dropped.length > 0) void store.settled().then(() => this.moveUp());
  }

  /** Tells the log how far commands may lengthen it, and raises an alarm if the shard has reached its quota. */
  #enforce(quota: Quota | null, disk: DiskFacts): void {
    const { log, driver, alarms, budget } = this.#parts;
    const roomBytes = this.#waitsForReserve ? 0 : (quota?.roomBytes ?? Number.POSITIVE_INFINITY);
    log.quotaPosition = log.sizes.position + roomBytes;
    this.#wasAtQuota = log.isAtQuota;
    // Any event ends the grant, and the next grant has the new quota.
    if (this.#isGrantTooLarge) driver.step({ kind: 'tick' });
    if (quota !== null && this.#isReached(quota, disk))
      alarms.raise(FULL_QUOTA, this.#describe(quota), { key: String(budget.shard), forMillis: QUOTA_ALARM_MILLIS });
  }

  /** True if commands or data blobs wait for the quota, and not for the disk. */
  #isReached(quota: Quota, disk: DiskFacts): boolean {
    const headroomBytes = headroomOf(quota);
    const { isFull } = this.#parts.blobs().dataBlobs;
    return quota.isFull || (isFull && headroomBytes < Math.min(headroomOf(disk), quota.dataBlobBytes ?? 0));
  }

  #describe({ bytes, usedBytes, isDefault }: Quota): string {
    const used = `shard ${this.#parts.label()} uses ${formatBytes(usedBytes)} of its quota of ${formatBytes(bytes)}`;
    const which = isDefault ? ", which by default follows the disk's free space" : '';
    return `${used}${which}, and needs the rest for its log and its next snapshot`;
  }

  /**
   * Returns true if the log up to `start` may be dropped now. Returns false if its out-of-line values must first be
   * preserved. This method then preserves the values in the background (`BulkScanner.keep`), and runs `moveUp` again.
   *
   * If the disk has no space to preserve the values, the log may be dropped anyway. That is safe, because a snapshot
   * counts as verified only after a quorum of scribes has preserved the out-of-line values up to that snapshot.
   */
  #hasKept(start: Kept): boolean {
    const { index, isReached } = start;
    const { scanner } = this.#parts.blobs();
    if (this.#isKeeping) return false;
    if ((this.#keptFor?.index === index && this.#keptFor.isReached === isReached) || !scanner.needsLog(index))
      return true;
    this.#isKeeping = true;
    const end = (goesOn: boolean): void => {
      assert(this.#isKeeping && this.#keptFor === null, 'out-of-line values are preserved for one snapshot at a time');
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

  /** Resizes the reserve. While the disk has no room for the snapshot's part of the reserve, commands must wait. */
  #reserve(disk: DiskFacts): void {
    const { store, budget, blobs } = this.#parts;
    const minBytes = MIN_HEADROOM_SEGMENTS * disk.segmentBytes;
    const awaitsSnapshot = store.unverified.length === 0 && isWorthSnapshot(disk);
    // A disk may have dozens of idle shards, so only shard 0 has a reserve before its log is worth a snapshot.
    const forSnapshot = awaitsSnapshot ? snapshotReserveOf(disk) : budget.shard === 0 ? minBytes : 0;
    budget.neededBytes = (awaitsSnapshot ? nextSnapshotBytesOf(disk) + minBytes : 0) + compactionReserveOf(disk);
    this.#waitsForReserve = this.#isReserveShort && forSnapshot > Math.max(minBytes, budget.reservedBytes);
    const wanted = forSnapshot + minBytes * Math.ceil(compactionReserveOf(disk) / minBytes);
    if (budget.fileSystemBytes < wanted - budget.reservedBytes + (disk.dataBlobBytes ?? 0)) budget.giveUpFreeSegments();
    const bytes = this.#attainable(disk, forSnapshot, wanted);
    const isInUse = blobs().keeper.isReserveInUse;
    if (this.#isReserving || bytes === budget.reservedBytes || isInUse) return;
    this.#isReserving = true;
    void budget.reserve(bytes).then((isDone) => {
      assert(this.#isReserving, 'the reserve is resized by one call at a time');
      this.#isReserving = false;
      const wasShort = this.#isReserveShort;
      this.#isReserveShort = !isDone && bytes <= forSnapshot;
      if (this.#isReserveShort !== wasShort) this.moveUp();
      // The measurement runs this method again, which may then add the part for compaction.
      if (budget.reservedBytes === bytes && wanted > forSnapshot) budget.remeasure();
    });
  }

  /**
   * Returns the size that the reserve should get now, from `forSnapshot` to `wanted`. The snapshot's part comes first,
   * the journal's next segment second, and the part for compaction last. A journal that refuses entries even gets that
   * part back, because the commands that delete records must pass through the log.
   */
  #attainable({ segmentBytes, isFull }: DiskFacts, forSnapshot: number, wanted: number): number {
    const { budget, driver } = this.#parts;
    if (budget.reservedBytes < forSnapshot || (isFull && driver.isRefusing)) return forSnapshot;
    const stepBytes = MIN_HEADROOM_SEGMENTS * segmentBytes;
    // A process of root may be using the blocks that ext4 keeps for root. The file system then reports no free space,
    // whatever compaction frees. Only an attempt shows whether the reserve can get back what compaction has borrowed.
    if (budget.fileSystemBytes === 0 && !isFull) return Math.min(wanted, budget.reservedBytes + stepBytes);
    const spareBytes = stepBytes * Math.floor((budget.fileSystemBytes - segmentBytes) / stepBytes);
    return Math.min(wanted, budget.reservedBytes + Math.max(0, spareBytes));
  }

  /** The bytes of out-of-line values that do not count towards the next snapshot; see MAX_COUNTED_BYTES. */
  get #uncountedBytes(): number {
    const { files, newest } = this.#parts.store;
    return files.kept.bytesAfter(newest?.id.index ?? 0, MAX_COUNTED_BYTES);
  }

  get #chosenIndex(): Index {
    return this.#chosenStart?.snapshot.id.index ?? 0;
  }

  #disk(fileSystemBytes?: number): DiskFacts {
    const { budget, log, store } = this.#parts;
    const { newest } = store;
    const space = budget.space(fileSystemBytes);
    return {
      ...space,
      isFull: space.isFull || this.#waitsForReserve,
      snapshotBytes: (newest?.bytes ?? 0) + (newest?.chunked?.indexBytes ?? 0),
      logBytes: log.sizes.after(newest?.id.index ?? 0),
      dataBlobBytes: this.#parts.blobs().keeper.wantedBytes,
      dataBlobSizes: this.#parts.blobs().dataBlobs.sizes,
    };
  }

  /** Returns the shard's quota; null if it has none. */
  #quota(disk: DiskFacts): Quota | null {
    const { budget, log, store } = this.#parts;
    if (!budget.hasQuota) return null;
    const { logStart, bytes: logBytes } = log.state();
    // The out-of-line values after the log's start are part of the log's size.
    const usedBytes = logBytes + store.files.ownBytes + store.files.kept.bytesThrough(logStart.index);
    const { bytes, isDefault } = budget.quotaOf(usedBytes, disk);
    const segmentBytes = segmentWithin(bytes, disk.segmentBytes);
    const roomBytes = roomForCommands({
      quotaBytes: bytes,
      usedBytes,
      snapshotBytes: disk.snapshotBytes,
      nextSnapshotBytes: store.unverified.length > 0 ? 0 : nextSnapshotBytesOf(disk),
      shortOfSnapshotBytes: Math.ceil(MIN_LOG_SEGMENTS * segmentBytes) - disk.logBytes,
    });
    // Compaction's output does not count against the quota, so the quota needs no reserve for compaction.
    const { dataBlobSizes: _, ...sizes } = disk;
    const freeBytes = bytes - usedBytes;
    return { ...sizes, freeBytes, segmentBytes, isFull: roomBytes === 0, bytes, isDefault, usedBytes, roomBytes };
  }

  /** Collects the input for the decisions in plan.ts. */
  #facts(disk: DiskFacts, quota: Quota | null): RetentionFacts<Kept> {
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
      ...holds.indexes,
      archived,
      maxUnarchivedBytes,
      unarchivedBytes: log.sizes.after(archived),
      firstDamaged,
      isShortOfSpace: isShortOfSpace(disk) || isShortOfSpace(quota ?? disk),
      crowdsOutDataBlobs: crowdsOutDataBlobs(disk) || crowdsOutDataBlobs(quota ?? disk),
    };
  }
}
