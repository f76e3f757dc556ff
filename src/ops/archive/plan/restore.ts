/** Which objects a restore reads. Pure. It never settles for less than was asked: it says what can be had instead. */
import type { SegmentName, SnapshotName } from '../format/names.ts';
import { coverAfter, endOf, type Hole, holesOf, type Point, type Restorable, spansOf } from './spans.ts';

/** Up to and including the entry `index`, or every entry whose time is at most `millis`. */
export type Until = { readonly index: number } | { readonly millis: number };

export const isUntil = ({ index, millis }: Point, until: Until | undefined): boolean =>
  until === undefined || ('index' in until ? index <= until.index : millis <= until.millis);

export interface RestorePlan {
  readonly kind: 'plan';
  /** Null: the log is read from entry 1. */
  readonly snapshot: SnapshotName | null;
  /** In order. They may overlap the snapshot and each other, and the last may go beyond what was asked for. */
  readonly segments: readonly SegmentName[];
}

export type NoPlan =
  | { readonly kind: 'empty' }
  /** `first` is the earliest that can be had. */
  | { readonly kind: 'tooEarly'; readonly first: Point }
  /** `last` is the latest that can be had before the hole; null if there is nothing. */
  | { readonly kind: 'hole'; readonly hole: Hole; readonly last: Point | null }
  /** The archive ends at `last`, and cannot tell what came after. */
  | { readonly kind: 'tooLate'; readonly last: Point };

/** Without `until`, everything that the archive has. To avoid a damaged object, plan again with a listing without it. */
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
  // The time of the last entry is what a user is told can be had, so it is accepted.
  const isAtEnd = until === undefined || ('millis' in until && until.millis === last.millis);
  return isAtEnd ? plan : { kind: 'tooLate', last };
}

const newest = (snapshots: readonly SnapshotName[]): SnapshotName | null =>
  snapshots.reduce<SnapshotName | null>((best, one) => (best === null || one.index > best.index ? one : best), null);
