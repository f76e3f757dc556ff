/**
 * Chooses the kept segments to compact (kept-segments.ts), as pure functions. Compaction trades writes for space: it
 * copies a segment's live blocks, and then frees the whole segment.
 *
 * With one shard, the values in a segment usually expire together. A partly live segment is then rare, and is worth
 * compacting early. With several shards, every segment mixes values that expire at different times. Early compaction
 * would then write most values a second time. So shared segments wait until little in them is live, for as long as the
 * disk has room to spare.
 */

/** What all shards together have in one kept segment. */
export interface SegmentUse {
  readonly segment: number;
  /** The size of the segment's file. */
  readonly keptBytes: number;
  readonly liveBytes: number;
  /** The number of live ranges, each of which has arrived in one batch (runs.ts). */
  readonly runs: number;
  /** True if some of its values have just been deleted. Under a steady retention, the others soon follow. */
  readonly isDraining?: boolean;
}

/** Compaction begins when the kept segments take more than this many times the space of their live blocks. */
const MAX_SPACE_FACTOR = 1.2;
/** On a nearly full disk, every kept segment is compacted that takes more than this many times its live blocks. */
const TIGHT_SPACE_FACTOR = 1.1;
/** Compaction also begins above this number of ranges, because each takes up to 100 bytes of memory. */
const MAX_RUNS = 2 ** 20;
/** While the disk has room, a shared segment is compacted only if at most this share of it is live. */
const CHEAP_LIVE_SHARE = 1 / 5;
/** The disk has room while the dead bytes in kept segments are at most this share of its spare bytes. */
const DEAD_SHARE = 1 / 2;

/** Returns how many bytes the segment wastes beyond what `factor` allows. The result may be negative. */
const excessOf = ({ keptBytes, liveBytes }: SegmentUse, factor: number): number => keptBytes - factor * liveBytes;
const sumOf = (uses: readonly SegmentUse[], amountOf: (use: SegmentUse) => number): number =>
  uses.reduce((sum, use) => sum + amountOf(use), 0);

/**
 * Chooses victims on a disk with one shard, the most wasteful first. Returns an empty list while the kept segments as a
 * whole stay within MAX_SPACE_FACTOR and MAX_RUNS, unless the disk `isNearlyFull`. While the disk has room, the oldest
 * segment is left alone as long as it drains.
 */
export function victimsOfOneShard(all: readonly SegmentUse[], isNearlyFull: boolean): number[] {
  const isCrowded = sumOf(all, ({ runs }) => runs) > MAX_RUNS;
  const oldest = all.reduce((lowest, { segment }) => Math.min(lowest, segment), Number.POSITIVE_INFINITY);
  const uses = isNearlyFull ? all : all.filter(({ segment, isDraining }) => segment > oldest || isDraining !== true);
  const factor = isNearlyFull ? TIGHT_SPACE_FACTOR : MAX_SPACE_FACTOR;
  const costOf = (use: SegmentUse): number => (isCrowded ? use.runs : excessOf(use, factor));
  if (!isNearlyFull && sumOf(uses, costOf) <= 0) return [];
  const worst = uses.filter((use) => costOf(use) > 0).sort((one, other) => costOf(other) - costOf(one));
  return worst.map(({ segment }) => segment);
}

/**
 * Chooses victims on a disk with several shards, the most wasteful first. Each shard copies its own values at its own
 * pace, so the list has only as many segments as must go. Otherwise a fast shard would go on to further segments, while
 * the first segments still wait for a slow shard.
 * @param spareBytes The free bytes of the disk that no shard needs.
 */
export function victimsOfShards(uses: readonly SegmentUse[], spareBytes: number): number[] {
  let deadBytes = sumOf(uses, (use) => excessOf(use, 1));
  let excessBytes = sumOf(uses, (use) => excessOf(use, MAX_SPACE_FACTOR));
  let runs = sumOf(uses, (use) => use.runs);
  const costOf = runs > MAX_RUNS ? (use: SegmentUse) => use.runs : (use: SegmentUse) => excessOf(use, 1);
  const victims: number[] = [];
  for (const use of uses.toSorted((one, other) => costOf(other) - costOf(one))) {
    const isCheap = excessBytes > 0 && use.liveBytes <= CHEAP_LIVE_SHARE * use.keptBytes;
    const isNeeded = deadBytes > DEAD_SHARE * spareBytes && excessOf(use, TIGHT_SPACE_FACTOR) > 0;
    if (!isCheap && !isNeeded && runs <= MAX_RUNS) break;
    victims.push(use.segment);
    deadBytes -= excessOf(use, 1);
    excessBytes -= excessOf(use, MAX_SPACE_FACTOR);
    runs -= use.runs;
  }
  return victims;
}
