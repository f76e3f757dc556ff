/**
 * The quota of a shard, as pure functions. Without quotas, one shard could fill a disk for all. A quota limits what a
 * shard's log, snapshots and data blobs take on one scribe. log-start.ts treats the quota as a second, smaller disk, and
 * applies the rules for a full disk to both. A full quota is thus freed in the same way as a full disk.
 *
 * A quota never refuses a snapshot or the output of compaction, because those are what frees space.
 */

/** By default, a shard may take this share of the space that it has or could get. */
const DEFAULT_SHARE = 7 / 8;
/** The rules for a full disk measure their margins in segments. Within a quota, this share stands in for a segment. */
const SEGMENT_SHARE = 1 / 16;
/** A snapshot below this share of the quota is not what fills the quota. */
const SMALL_SNAPSHOT_SHARE = 1 / 8;

/**
 * Returns the quota of a shard whose machine sets none: 7/8 of what the shard uses plus what is free for it. A shard
 * thus stops at seven times the free space. The largest shard stops first, and smaller shards go on in what is left.
 * A fixed share of the disk would instead waste the shares of all small shards. The quota is at least one segment.
 */
export function defaultQuotaOf(usedBytes: number, disk: { freeBytes: number; segmentBytes: number }): number {
  const bytes = Math.floor(DEFAULT_SHARE * (usedBytes + disk.freeBytes));
  return Math.min(Math.max(disk.segmentBytes, bytes), Number.MAX_SAFE_INTEGER);
}

/** Returns the size that stands in for a segment within a quota. */
export const segmentWithin = (quotaBytes: number, segmentBytes: number): number =>
  Math.min(segmentBytes, SEGMENT_SHARE * quotaBytes);

interface QuotaFacts {
  readonly quotaBytes: number;
  readonly usedBytes: number;
  /** The size of the newest snapshot. */
  readonly snapshotBytes: number;
  /** The expected size of the next snapshot. */
  readonly nextSnapshotBytes: number;
  /** By how much the log must still grow to be worth a snapshot. Negative if the log is larger than that. */
  readonly shortOfSnapshotBytes: number;
}

/**
 * Returns by how many bytes commands may still lengthen the log. Commands must leave room for the next snapshot.
 *
 * The commands that delete data must pass through the log too. So a log that is too small to be worth a snapshot may
 * grow until it is worth one, and that snapshot empties the log again. This ends only when the shard is beyond its
 * quota and has a large state, because the state could otherwise grow without bound.
 */
export function roomForCommands(facts: QuotaFacts): number {
  const { quotaBytes, usedBytes, snapshotBytes, nextSnapshotBytes, shortOfSnapshotBytes } = facts;
  const mayGoOn = usedBytes < quotaBytes || snapshotBytes < SMALL_SNAPSHOT_SHARE * quotaBytes;
  return Math.max(0, quotaBytes - usedBytes - nextSnapshotBytes, mayGoOn ? shortOfSnapshotBytes : 0);
}
