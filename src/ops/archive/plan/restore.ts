/**
 * Decides which objects a restore must read from an archive: a snapshot, and the archive segments after it. It uses
 * only the names of the objects, and does no I/O. If the archive cannot be restored to the requested moment, there is
 * no partial plan. The result then says why, and names a moment that can be restored.
 */
import type { SegmentName, SnapshotName } from '../format/names.ts';
import { coverAfter, endOf, type Hole, holesOf, type Point, type Restorable, spansOf } from './spans.ts';

/** The moment at which a restore ends: after the entry `index`, or after the last entry not later than `millis`. */
export type Until = { readonly index: number } | { readonly millis: number };

/** Returns whether a point is at or before `until`. Always true if `until` is undefined. */
export const isUntil = ({ index, millis }: Point, until: Until | undefined): boolean =>
  until === undefined || ('index' in until ? index <= until.index : millis <= until.millis);

export interface RestorePlan {
  readonly kind: 'plan';
  /** The snapshot to start from. If null, the log is read from entry 1. */
  readonly snapshot: SnapshotName | null;
  /** The segments to read, in order. They may overlap the snapshot and each other. The last may end after `until`. */
  readonly segments: readonly SegmentName[];
}

/** The reason why the requested moment cannot be restored. */
export type NoPlan =
  | { readonly kind: 'empty' }
  /** The moment is before `first`, which is the earliest restorable point. */
  | { readonly kind: 'tooEarly'; readonly first: Point }
  /** Needed entries are missing. `last` is the latest restorable point before them, or null if there is none. */
  | { readonly kind: 'hole'; readonly hole: Hole; readonly last: Point | null }
  /** The moment is after `last`, where the archive ends. */
  | { readonly kind: 'tooLate'; readonly last: Point };

/**
 * Plans a restore to `until`, or by default to the end of the archive. To avoid an object that turns out to be damaged,
 * remove it from `listing` and plan again.
 */
export function planRestore(listing: Restorable, until?: Until): RestorePlan | NoPlan {
  const isWanted = (point: Point): boolean => isUntil(point, until);
  const [span] = spansOf(listing);
  if (span === undefined) {
    const [hole] = holesOf(listing);
    return hole === undefined ? { kind: 'empty' } : { kind: 'hole', hole, last: null };
  }
  if (!isWanted(span.first)) return { kind: 'tooEarly', first: span.first };

  const snapshot = newest(listing.snapshots.filter(isWanted));
  const segments: SegmentName[] = [];
  let last: Point = { index: snapshot?.index ?? 0, millis: snapshot?.millis ?? 0 };
  const plan: RestorePlan = { kind: 'plan', snapshot, segments };
  const isAtIndex = (): boolean => until !== undefined && 'index' in until && last.index === until.index;
  for (const segment of coverAfter(listing.segments, last.index)) {
    if (isAtIndex() || !isWanted({ index: segment.firstIndex, millis: segment.firstMillis })) return plan;
    segments.push(segment);
    last = endOf(segment);
    if (!isWanted(last)) return plan;
  }
  if (isAtIndex()) return plan;
  const hole = holesOf(listing).find(({ firstIndex }) => firstIndex > last.index);
  if (hole !== undefined) return { kind: 'hole', hole, last };
  // Users are shown the time of the last archived entry as the latest restorable time. So accept exactly that time,
  // although further entries with the same time may not be archived yet.
  const isAtEnd = until === undefined || ('millis' in until && until.millis === last.millis);
  return isAtEnd ? plan : { kind: 'tooLate', last };
}

const newest = (snapshots: readonly SnapshotName[]): SnapshotName | null =>
  snapshots.reduce<SnapshotName | null>(
    (best, snapshot) => (best === null || snapshot.index > best.index ? snapshot : best),
    null,
  );
