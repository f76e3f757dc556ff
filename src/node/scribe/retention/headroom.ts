/** Decides when a disk is short of space, and how much of it the log must leave to the snapshot that will free it. */

/** Always left: for a small snapshot, and for the entries with which a leader begins or members are changed. */
const MIN_HEADROOM_SEGMENTS = 1 / 16;
/** Dropping less log than this frees nothing worth a snapshot. Such a log may grow, or no data could be removed. */
const MIN_LOG_SEGMENTS = 1 / 8;
/** The next snapshot is expected to be larger than the last by this part of the log since. */
const GROWTH = 1 / 4;

export interface DiskFacts {
  /** Free space in the file system and in the journal's spare files; infinite if it is not known. */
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
export const crowdsOutPacks = (disk: DiskFacts): boolean =>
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
export const reserveOf = ({ segmentBytes, snapshotBytes, logBytes }: DiskFacts): number =>
  snapshotBytes + logBytes + 2 * segmentBytes;
