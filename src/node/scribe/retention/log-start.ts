/**
 * Carries out what plan.ts and headroom.ts decide: drops the start of the log and old snapshots, and tells how much of the
 * disk the log must leave. It never drops an entry unless a whole, proven snapshot on the same disk covers it (R24).
 */
import type { Clock } from '../../../base/clock.ts';
import type { EntryId, Index } from '../../../core/types.ts';
import type { ScribeStatus } from '../../../net/status/status.ts';
import type { Journal } from '../../../storage/journal.ts';
import { CLUSTER_SUBLOG, type SublogState } from '../../../storage/journal-types.ts';
import type { ObjectStore, ProvenSnapshot } from '../../../storage/objects/object-store.ts';
import type { ScribeDriver } from '../driver.ts';
import type { JournalStore } from '../log-store.ts';
import type { ScribeMetrics } from '../metrics.ts';
import type { Holds } from './holds.ts';
import { type KeptSnapshot, needless, nextStart, type RetentionFacts, type Unarchived } from './plan.ts';

/** The log may grow by so much before the plan is made again, and before the free space is read again. */
const PLAN_SEGMENTS = 1 / 256;
const MEASURE_SEGMENTS = 1 / 8;
/** A plan costs more than a large append. So a log that grows fast is planned for only this often. */
const PLAN_MILLIS = 100;

export interface LogStartParts {
  readonly journal: Journal;
  readonly log: JournalStore;
  readonly store: ObjectStore;
  readonly driver: ScribeDriver;
  readonly metrics: ScribeMetrics;
  readonly holds: Holds;
  readonly archive: Unarchived;
  readonly clock: Pick<Clock, 'wallMillis'>;
  /** Free space that the next packs need. */
  packBytes(): number;
}

interface Kept extends KeptSnapshot {
  readonly proven: ProvenSnapshot;
}

// Decides when a disk is short of space, and how much of it the log must leave to the snapshot that will free it.

/** Always left: for a small snapshot, and for the entries with which a leader begins or members are changed. */
const MIN_HEADROOM_SEGMENTS = 1 / 16;
/** Dropping less log than this frees nothing worth a snapshot. Such a log may grow, or no data could be removed. */
const MIN_LOG_SEGMENTS = 1 / 8;
/** The next snapshot is expected to be larger than the last by this part of the log since. */
const GROWTH = 1 / 4;

interface DiskFacts {
  /** Free space in the file system and in the journal's free segments; infinite if it is not known. */
  readonly freeBytes: number;
  readonly segmentBytes: number;
  /** True if the journal has failed to get another segment. */
  readonly isFull: boolean;
  /** Size of the newest snapshot, and of the log after it. */
  readonly snapshotBytes: number;
  readonly logBytes: number;
  /** What the next packs need, if named logs store any. */
  readonly packBytes?: number;
}

/** True if a snapshot may not fit, should the state have grown by all of the log. History is then given up. */
export const isShortOfSpace = ({ freeBytes, segmentBytes, isFull, snapshotBytes, logBytes }: DiskFacts): boolean =>
  isFull || freeBytes < snapshotBytes + logBytes + segmentBytes;

/** True if the next packs may be refused. Appends would stop then, and the log would never grow until it is short of space. */
const crowdsOutPacks = (disk: DiskFacts): boolean =>
  (disk.packBytes ?? 0) > 0 && disk.freeBytes < reserveOf(disk) + (disk.packBytes ?? 0);

/** True if a snapshot should be taken before the log has reached its bound. */
export const wantsSnapshot = (disk: DiskFacts): boolean =>
  (isShortOfSpace(disk) || crowdsOutPacks(disk)) &&
  disk.logBytes >= Math.max(MIN_LOG_SEGMENTS * disk.segmentBytes, disk.isFull ? 0 : disk.snapshotBytes / 2);

/** What commands must leave free, as bytes for `Journal.admits`, which takes that space from the file system. */
export function headroomOf({ freeBytes, segmentBytes, snapshotBytes, logBytes }: DiskFacts): number {
  const minBytes = MIN_HEADROOM_SEGMENTS * segmentBytes;
  const expectedBytes = minBytes + snapshotBytes + GROWTH * logBytes;
  const isAmple = freeBytes > 2 * expectedBytes + 16 * segmentBytes;
  return isAmple || logBytes < MIN_LOG_SEGMENTS * segmentBytes ? minBytes : admittedAs(expectedBytes, segmentBytes);
}

/** `admits` counts on half of each further segment, because batches may be large. Blocks of snapshots fill them. */
const admittedAs = (bytes: number, segmentBytes: number): number =>
  Math.ceil(Math.max(Math.min(bytes, 0.9 * segmentBytes), bytes / 2));

/** What packs must leave free: so much that the log can go on, and is not short of space. */
const reserveOf = ({ segmentBytes, snapshotBytes, logBytes }: DiskFacts): number =>
  snapshotBytes + logBytes + 2 * segmentBytes;

export class LogStart {
  readonly #parts: LogStartParts;
  readonly #segmentBytes: number;
  /** The snapshot that the core was last told to start at. The journal follows late if its disk is full. */
  #told: ProvenSnapshot | null = null;
  #isJournalBehind = false;
  #plannedAt = 0;
  #plannedMillis = 0;
  #measuredAt = 0;

  constructor(parts: LogStartParts) {
    this.#parts = parts;
    this.#segmentBytes = parts.journal.stats().segmentBytes;
  }

  get status(): Pick<ScribeStatus, 'logBytesSinceSnapshot' | 'isShortOfSpace' | 'archivedIndex'> {
    const disk = this.#disk();
    const { archived } = this.#parts.archive;
    return {
      logBytesSinceSnapshot: disk.logBytes,
      isShortOfSpace: wantsSnapshot(disk),
      ...(Number.isFinite(archived) && { archivedIndex: archived }),
    };
  }

  /** False if an object of this size cannot fit. The journal counts on half of each segment; objects fill them. */
  hasSpaceFor(bytes: number): boolean {
    return this.#parts.journal.admits(1, Math.ceil(bytes / 2));
  }

  /** How many of the file system's `freeBytes` packs may take. Negative if the log needs more than there is. */
  headroomForPacks(freeBytes: number): number {
    const { segmentBytes, freeSegments } = this.#parts.journal.stats();
    return freeBytes - Math.max(0, reserveOf(this.#disk()) - freeSegments * segmentBytes);
  }

  /** Call this when journal records have become durable. */
  durable(): void {
    const { position } = this.#parts.log.sizes;
    if (position - this.#measuredAt >= MEASURE_SEGMENTS * this.#segmentBytes) {
      this.#measuredAt = position;
      void this.#parts.metrics.measureSpace();
    }
    const hasGrown = position - this.#plannedAt >= PLAN_SEGMENTS * this.#segmentBytes;
    const isDue = hasGrown && Math.abs(this.#parts.clock.wallMillis() - this.#plannedMillis) >= PLAN_MILLIS;
    if (this.#isJournalBehind || isDue) this.moveUp();
  }

  /** Call this at the start, when the snapshots or the free space have changed, and from time to time. */
  moveUp(): void {
    const { log, store, driver } = this.#parts;
    if (driver.stopped) return;
    this.#plannedAt = log.sizes.position;
    this.#plannedMillis = this.#parts.clock.wallMillis();
    const disk = this.#disk();
    log.headroomBytes = headroomOf(disk);
    const before = this.#facts(disk);
    // The snapshot at the start also tells the core its configuration, which it may have lost with an earlier copy.
    const start = nextStart(before) ?? before.snapshots.findLast((it) => it.isWhole && it.index === before.logStart);
    if (start !== undefined && start.proven.id !== this.#told?.id && start.index >= this.#toldIndex) {
      this.#told = start.proven;
      driver.step({ kind: 'snapshot', snapshot: start.proven.snapshot });
    }
    const after = this.#facts(disk);
    this.#isJournalBehind = after.logStart < this.#toldIndex;
    if (!this.#isJournalBehind) for (const { proven } of needless(after)) store.drop(proven.id);
  }

  get #toldIndex(): Index {
    return this.#told?.snapshot.id.index ?? 0;
  }

  #disk(): DiskFacts {
    const { journal, log, store, metrics } = this.#parts;
    const { segmentBytes, freeSegments, shortage } = journal.stats();
    const { newest } = store;
    return {
      freeBytes: (metrics.freeBytes ?? Number.POSITIVE_INFINITY) + freeSegments * segmentBytes,
      segmentBytes,
      isFull: shortage === 'NO_SPACE',
      snapshotBytes: newest?.bytes ?? 0,
      logBytes: log.sizes.after(newest?.id.index ?? 0),
      packBytes: this.#parts.packBytes(),
    };
  }

  #facts(disk: DiskFacts): RetentionFacts<Kept> {
    const { journal, log, store, driver, holds, archive, clock } = this.#parts;
    const sublog = journal.sublog(CLUSTER_SUBLOG);
    const logStart = sublog.logStart.index;
    const snapshots = store.proven.map((proven): Kept => {
      const { snapshot, retention, provenMillis } = proven;
      const { index } = snapshot.id;
      return {
        proven,
        index,
        bytes: snapshot.bytes,
        isWhole: proven.isWhole && (index <= logStart || driver.core.takes(snapshot)),
        retention,
        ageMillis: Math.max(0, clock.wallMillis() - provenMillis),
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
      crowdsOutPacks: crowdsOutPacks(disk),
    };
  }
}

const reaches = ({ tail, termRuns }: SublogState, { index, term }: EntryId): boolean =>
  index <= tail.index && termRuns.findLast(({ firstIndex }) => firstIndex <= index)?.term === term;
