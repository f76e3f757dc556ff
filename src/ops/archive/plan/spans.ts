/**
 * Computes which ranges of the log an archive can restore, and which entries are missing. It works only from the names
 * of the archive's snapshots and segments, which say which indexes each object covers. This module reads no object, so
 * it cannot detect damage.
 */
import type { SegmentName, SnapshotName } from '../format/names.ts';

/** Names of usable objects, in any order. Segments may overlap, because an old and a new leader may both write. */
export interface Restorable {
  readonly segments: readonly SegmentName[];
  /** The complete snapshots: those for which the archive has all the objects that hold the snapshot's content. */
  readonly snapshots: readonly SnapshotName[];
}

/** The names of two successive snapshots, and of the segments with the entries between them, oldest first. */
export interface Generation extends Restorable {
  /** The snapshot that begins the generation. Null if the generation starts at the beginning of the archive. */
  readonly start: SnapshotName | null;
  /** The snapshot that ends the generation. Null if the generation reaches the end of the archive. */
  readonly next: SnapshotName | null;
  /** Snapshots for which at least one object is missing. They do not end a generation. */
  readonly incompleteSnapshots: readonly SnapshotName[];
}

/** A moment in the history: just after the entry `index`, whose timestamp is `millis`. */
export interface Point {
  readonly index: number;
  readonly millis: number;
}

/** A range in which a restore can end at any index, from `first` to `last` inclusive. */
export interface Span {
  readonly first: Point;
  readonly last: Point;
}

/** A range of entries that the archive lacks, although it has later entries or a later snapshot. */
export interface Hole {
  readonly firstIndex: number;
  readonly lastIndex: number;
}

export const endOf = ({ lastIndex, lastMillis }: SegmentName): Point => ({ index: lastIndex, millis: lastMillis });

/**
 * Returns a function that yields the fewest segments with the entries after `index`, up to the first missing entry.
 * Each call continues where the previous call stopped. So `index` must lie beyond all segments yielded so far.
 */
function coverer(segments: readonly SegmentName[]): (index: number) => Generator<SegmentName, void> {
  const sorted = segments.toSorted((one, other) => one.firstIndex - other.firstIndex);
  let position = 0;
  return function* (index) {
    for (let end = index; ; ) {
      let best: SegmentName | undefined;
      for (; position < sorted.length && sorted[position]!.firstIndex <= end + 1; position++)
        if (sorted[position]!.lastIndex > (best?.lastIndex ?? end)) best = sorted[position];
      if (best === undefined) return;
      yield best;
      end = best.lastIndex;
    }
  };
}

/**
 * Returns the fewest segments that together hold the entries after `index`, up to the first missing entry. The returned
 * segments may overlap.
 */
export const coverAfter = (segments: readonly SegmentName[], index: number): SegmentName[] => [
  ...coverer(segments)(index),
];

/** Returns the restorable spans, oldest first. A span begins at entry 1 or at a snapshot. */
export function spansOf({ segments, snapshots }: Restorable): Span[] {
  const starts = snapshots.map(({ index, millis }) => ({ base: index, first: { index, millis } }));
  const opening = segments.find(({ firstIndex }) => firstIndex === 1);
  if (opening !== undefined) starts.push({ base: 0, first: { index: 1, millis: opening.firstMillis } });
  const cover = coverer(segments);
  const spans: Span[] = [];
  for (const { base, first } of starts.sort((one, other) => one.base - other.base)) {
    if (base <= (spans.at(-1)?.last.index ?? -1)) continue;
    const last = [...cover(base)].at(-1);
    spans.push({ first, last: last === undefined ? first : endOf(last) });
  }
  return spans;
}

/**
 * Returns the holes, oldest first. Entries before the first span do not count as a hole, because retention has deleted
 * them or archiving began later. If there are segments but no span, the entries before the first segment are a hole.
 */
export function holesOf(listing: Restorable): Hole[] {
  const spans = spansOf(listing);
  const pieces = [
    ...listing.segments,
    // Add an empty range at the end of each span, so that the loop also finds a hole before a span without segments.
    ...spans.map(({ last }) => ({ firstIndex: last.index + 1, lastIndex: last.index })),
  ];
  const holes: Hole[] = [];
  let end = spans[0]?.last.index ?? 0;
  for (const { firstIndex, lastIndex } of pieces.sort((one, other) => one.firstIndex - other.firstIndex)) {
    if (firstIndex > end + 1) holes.push({ firstIndex: end + 1, lastIndex: firstIndex - 1 });
    end = Math.max(end, lastIndex);
  }
  return holes;
}
