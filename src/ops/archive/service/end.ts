/**
 * Finds where an archive ends, so that a new leader knows where to continue uploading. Also finds the archive's recent
 * gaps, which the status reports. In this file a segment is an archive object that holds consecutive log entries.
 */

import { isScriptoriumError } from '../../../base/errors.ts';
import { type EntryId, type Index, lastIndex, ORIGIN } from '../../../core/types.ts';
import type { Archive } from '../archive.ts';
import type { SnapshotHead } from '../format/contents.ts';
import { keyOf, type SegmentName, type SnapshotName } from '../format/names.ts';
import { firstOf } from '../lister.ts';
import { coverAfter, spansOf } from '../plan/spans.ts';

/** Missing entries, `from` to `to` inclusive. `millis` is the time of the snapshot at which the archive resumes. */
export interface Gap {
  readonly from: Index;
  readonly to: Index;
  readonly millis: number;
}

export interface End {
  /** The last entry that can be restored. */
  readonly id: EntryId;
  /** The newest snapshot that is complete and has a readable manifest, or null. */
  readonly snapshot: SnapshotName | null;
  /** The time of `snapshot`. If that is null, the time of the first archived entry. Null if the archive is empty. */
  readonly startMillis: number | null;
  /** The ids of the archived data blobs that the snapshot or later entries may need. */
  readonly dataBlobs: readonly number[];
  /** The keys of the first and the last object needed to restore up to `id`. Null if nothing can be restored. */
  readonly keys: { readonly first: string; readonly last: string } | null;
}

/**
 * Finds the last entry that the archive can restore. A damaged object at the end is ignored, so that the caller uploads
 * its entries again.
 * @param known - The index up to which an earlier leader has reported the archive as complete, or 0. This saves work:
 * the search can usually start there, without listing the earlier segments.
 */
export async function findEnd(archive: Archive, known: Index, signal: AbortSignal): Promise<End> {
  const lister = archive.lister(signal);
  const base = await newestSnapshot(archive, signal);
  const first = base?.name ?? (await firstOf(lister.segments()));
  const baseIndex = base?.name.index ?? 0;
  // `known` may be wrong: the store may have been emptied since, or the earlier leader may have written to a folder
  // that this worker cannot see. So trust it only if the archive has a starting point for a restore: a snapshot, or a
  // segment with entry 1.
  const mayTrust = known - 1 > baseIndex && first !== undefined && ('index' in first || first.firstIndex === 1);
  const log =
    (mayTrust ? await logAfter(archive, known - 1, signal) : null) ?? (await logAfter(archive, baseIndex, signal));
  const { live = [], through = 0 } = base?.dataBlobs ?? {};
  const dataBlobs = [...(await lister.dataBlobsAmong(live)).keys()];
  for await (const { id } of lister.dataBlobs(through + 1)) dataBlobs.push(id);
  const last = log?.name ?? base?.name;
  return {
    id: log?.id ?? base?.snapshot.id ?? ORIGIN,
    snapshot: base?.name ?? null,
    startMillis: first === undefined ? null : 'index' in first ? first.millis : first.firstMillis,
    dataBlobs,
    keys: last === undefined ? null : { first: keyOf(first ?? last), last: keyOf(last) },
  };
}

async function newestSnapshot(
  archive: Archive,
  signal: AbortSignal,
): Promise<(SnapshotHead & { name: SnapshotName }) | null> {
  const lister = archive.lister(signal);
  for await (const name of lister.snapshotsUntil()) {
    const head = (await lister.hasAllParts(name)) ? await archive.getSnapshot(name, signal).catch(nullIfDamaged) : null;
    if (head !== null) return { ...head, name };
  }
  return null;
}

/**
 * Follows the segments after `index` until an entry is missing. Returns the last readable segment and the id of its
 * last entry, or null if there is no such segment.
 */
async function logAfter(
  archive: Archive,
  index: Index,
  signal: AbortSignal,
): Promise<{ name: SegmentName; id: EntryId } | null> {
  let segments: SegmentName[] = [];
  for await (const name of archive.lister(signal).segments(index + 1)) segments.push(name);
  for (;;) {
    const name = coverAfter(segments, index).at(-1);
    if (name === undefined) return null;
    const last = (await archive.getSegment(name, signal).catch(nullIfDamaged))?.batches.at(-1);
    if (last !== undefined) return { name, id: { index: lastIndex(last), term: last.term } };
    segments = segments.filter((other) => other !== name);
  }
}

function nullIfDamaged(error: unknown): null {
  if (isScriptoriumError(error) && error.code === 'CORRUPT') return null;
  throw error;
}

/**
 * Returns the gaps that end after the time `sinceMillis`, oldest first. After a gap, the archive always resumes with a
 * snapshot. So it is enough to list the objects from the last snapshot before `sinceMillis` to the newest snapshot.
 */
export async function findGaps(archive: Archive, sinceMillis: number, signal: AbortSignal): Promise<Gap[]> {
  const lister = archive.lister(signal);
  const from = (await firstOf(lister.snapshotsUntil({ millis: sinceMillis })))?.index ?? 0;
  const snapshots: SnapshotName[] = [];
  const segments: SegmentName[] = [];
  for await (const name of lister.snapshots(from)) snapshots.push(name);
  const until = snapshots.at(-1)?.index ?? from;
  if (until === from) return [];
  for await (const name of lister.segments(from)) {
    segments.push(name);
    if (name.lastIndex > until) break;
  }
  const spans = spansOf({ segments, snapshots });
  return spans
    .slice(1)
    .map(({ first }, before) => ({ from: spans[before]!.last.index + 1, to: first.index - 1, millis: first.millis }))
    .filter((gap) => gap.from <= gap.to);
}
