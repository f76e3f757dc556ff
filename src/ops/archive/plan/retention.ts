/**
 * What retention deletes. Pure. Everything hangs on one snapshot, the base: the newest that is at least as old as the time that
 * must stay restorable. Only what the base replaces goes. Bundles never go, since a later deploy may return to any of them.
 */
import { deadBy } from '../../../wire/pack.ts';
import type { SnapshotPacks } from '../format/contents.ts';
import { packKey, type SnapshotName, segmentKey, snapshotKey, uploadOf } from '../format/names.ts';
import type { Listing } from './spans.ts';

export const DAY_MILLIS = 24 * 60 * 60 * 1000;

/** An upload that has added nothing for so long was given up. Far more than clocks differ, or a request may take. */
const ABANDONED_MILLIS = DAY_MILLIS;

export interface Base {
  readonly name: SnapshotName;
  readonly packs: SnapshotPacks;
}

/** The snapshots that may be the base if every time from `sinceMillis` on must stay restorable, best first. */
export const possibleBases = (snapshots: readonly SnapshotName[], sinceMillis: number): SnapshotName[] =>
  snapshots.filter(({ millis }) => millis <= sinceMillis).sort((one, other) => other.index - one.index);

/**
 * The keys to delete, in two steps. The first has what a restore can begin with, the second what only those need. So whenever
 * the deleting stops, all that the listing promises can still be restored.
 */
export function planRetention(listing: Listing, base: Base | null, nowMillis: number): [string[], string[]] {
  const baseIndex = base?.name.index ?? 0;
  const isDead = base === null ? () => false : deadBy({ ...base.packs, index: baseIndex });
  const isAbandoned = (writtenMillis: number): boolean => nowMillis - writtenMillis > ABANDONED_MILLIS;
  const snapshots = [...listing.snapshots, ...listing.incompleteSnapshots];
  const replaced = snapshots.filter(({ index }) => index < baseIndex);
  const [named, dropped] = [new Set(snapshots.map(uploadOf)), new Set(replaced.map(uploadOf))];
  const segments = listing.segments.filter(({ lastIndex }) => lastIndex <= baseIndex);
  const uploads = [...listing.uploads].filter(
    ([upload, { writtenMillis }]) => dropped.has(upload) || (!named.has(upload) && isAbandoned(writtenMillis)),
  );
  // A segment from entry 1 that reaches beyond the base stays, so a restore may begin with it and need any pack.
  const keepsOpening = listing.segments.some(({ firstIndex, lastIndex }) => firstIndex === 1 && lastIndex > baseIndex);
  return [
    [...replaced.map(snapshotKey), ...segments.filter(({ firstIndex }) => firstIndex === 1).map(segmentKey)],
    [
      ...segments.filter(({ firstIndex }) => firstIndex > 1).map(segmentKey),
      ...uploads.flatMap(([, { keys }]) => keys),
      ...(keepsOpening ? [] : [...listing.packs.keys()].filter(isDead).map(packKey)),
      ...listing.unfinished.filter(({ writtenMillis }) => isAbandoned(writtenMillis)).map(({ key }) => key),
    ],
  ];
}
