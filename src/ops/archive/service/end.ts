/** Finds where an archive ends, and where it has gaps. */

import { isScriptoriumError } from '../../../base/errors.ts';
import { type EntryId, type Index, lastIndex, ORIGIN } from '../../../core/types.ts';
import type { Archive } from '../archive.ts';
import { type SegmentName, type SnapshotName, segmentKey, snapshotKey } from '../format/names.ts';
import { coverAfter, type Listing, type Restorable, spansOf } from '../plan/spans.ts';

/** Entries at which no restore can end. `millis` is the time of the snapshot that follows them. */
export interface Gap {
  readonly from: Index;
  readonly to: Index;
  readonly millis: number;
}

export interface End {
  /** The last entry that can be restored. */
  readonly id: EntryId;
  /** It has all snapshots, bundles and packs, but only the last segments. */
  readonly listing: Listing;
  /** The keys of the objects that a restore to the end begins and ends with; null if there is nothing to restore. */
  readonly keys: { readonly first: string; readonly last: string } | null;
}

/**
 * `known`: an entry up to which an earlier leader has found the archive whole, or 0. It saves listing the segments before.
 * An object that is damaged is passed over, so that its entries are written again.
 */
export async function findEnd(archive: Archive, known: Index, signal: AbortSignal): Promise<End> {
  const listing = await archive.list({ fromIndex: known > 0 ? known : 'newestSnapshot', signal });
  let { segments, snapshots } = listing;
  for (;;) {
    const last = lastObject({ segments, snapshots }, known);
    const first =
      last && (snapshots.at(-1) ?? (known > 0 ? await openingOf(archive, signal) : segments.find(isOpening)));
    // What an earlier leader has found may be gone, or in a folder that only it can see.
    if (last === null || first == null)
      return known > 0 ? await findEnd(archive, 0, signal) : { id: ORIGIN, listing, keys: null };
    try {
      return {
        id: await lastEntryOf(archive, last, signal),
        listing,
        keys: { first: keyOf(first), last: keyOf(last) },
      };
    } catch (error) {
      if (!isScriptoriumError(error) || error.code !== 'CORRUPT') throw error;
      segments = segments.filter((name) => name !== last);
      snapshots = snapshots.filter((name) => name !== last);
    }
  }
}

const keyOf = (name: SegmentName | SnapshotName): string => ('index' in name ? snapshotKey(name) : segmentKey(name));
const isOpening = ({ firstIndex }: SegmentName): boolean => firstIndex === 1;

const openingOf = async (archive: Archive, signal: AbortSignal): Promise<SegmentName | undefined> =>
  (await archive.list({ untilIndex: 0, signal })).segments.find(isOpening);

function lastObject({ segments, snapshots }: Restorable, known: Index): SegmentName | SnapshotName | null {
  const newest = snapshots.reduce<SnapshotName | null>(
    (best, one) => (one.index > (best?.index ?? 0) ? one : best),
    null,
  );
  if (newest !== null && newest.index >= known) return coverAfter(segments, newest.index).at(-1) ?? newest;
  return coverAfter(segments, Math.max(0, known - 1)).at(-1) ?? null;
}

async function lastEntryOf(archive: Archive, name: SegmentName | SnapshotName, signal: AbortSignal): Promise<EntryId> {
  if ('index' in name) return (await archive.getSnapshot(name, signal)).snapshot.id;
  const last = (await archive.getSegment(name, signal)).batches.at(-1)!;
  return { index: lastIndex(last), term: last.term };
}

/** The gaps that end after `sinceMillis`, oldest first. Each ends at a snapshot, so older segments need not be listed. */
export async function findGaps(
  archive: Archive,
  snapshots: readonly SnapshotName[],
  sinceMillis: number,
  signal: AbortSignal,
): Promise<Gap[]> {
  const from = snapshots.findLast(({ millis }) => millis <= sinceMillis)?.index ?? 0;
  const until = snapshots.at(-1)?.index ?? 0;
  if (until === from) return [];
  const { segments } = await archive.list({ fromIndex: from, untilIndex: until, signal });
  const spans = spansOf({ segments, snapshots: snapshots.filter(({ index }) => index >= from) });
  return spans
    .slice(1)
    .map(({ first }, before) => ({ from: spans[before]!.last.index + 1, to: first.index - 1, millis: first.millis }))
    .filter((gap) => gap.from <= gap.to);
}
