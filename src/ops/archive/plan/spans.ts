/** What can be restored, as far as names tell. Pure. */
import type { SegmentName, SnapshotName } from '../format/names.ts';

/** In any order. Segments may overlap, since two workers may write at once. */
export interface Restorable {
  readonly segments: readonly SegmentName[];
  /** Only those that have all their parts. */
  readonly snapshots: readonly SnapshotName[];
}

/** The names from one snapshot to the next, oldest first: both of them, and the segments that touch the entries in between. */
export interface Generation extends Restorable {
  /** Null at the beginning of the archive. */
  readonly start: SnapshotName | null;
  /** Null at the end of the archive. */
  readonly next: SnapshotName | null;
  /** Snapshots of which a part is gone. They end no generation. */
  readonly incompleteSnapshots: readonly SnapshotName[];
}

/** The state after the entry `index`, which has the time `millis`. */
export interface Point {
  readonly index: number;
  readonly millis: number;
}

/** Every index from `first` to `last` can be restored. */
export interface Span {
  readonly first: Point;
  readonly last: Point;
}

/** Entries that the archive does not have, although it has something later. */
export interface Hole {
  readonly firstIndex: number;
  readonly lastIndex: number;
}

export const endOf = ({ lastIndex, lastMillis }: SegmentName): Point => ({ index: lastIndex, millis: lastMillis });

/** Returns a function that yields the fewest segments that go on from `index` without a gap. Each call must begin later. */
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

/** The fewest segments that hold the entries after `index`, until the first that is missing. They may overlap. */
export const coverAfter = (segments: readonly SegmentName[], index: number): SegmentName[] => [
  ...coverer(segments)(index),
];

/** Oldest first. A span begins with entry 1 or at a snapshot. */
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
 * Oldest first. What is missing before the first span is no hole, for retention has removed it or the archive began later.
 * If there are segments and no span, everything before them is one.
 */
export function holesOf(listing: Restorable): Hole[] {
  const spans = spansOf(listing);
  const pieces = [
    ...listing.segments,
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
