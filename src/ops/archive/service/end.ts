/** Finds where an archive ends, and where it has gaps. */

import { isScriptoriumError } from '../../../base/errors.ts';
import { type EntryId, type Index, lastIndex, ORIGIN } from '../../../core/types.ts';
import type { Archive } from '../archive.ts';
import type { SnapshotHead } from '../format/contents.ts';
import { keyOf, type SegmentName, type SnapshotName } from '../format/names.ts';
import { firstOf } from '../lister.ts';
import { coverAfter, spansOf } from '../plan/spans.ts';

/** Entries at which no restore can end. `millis` is the time of the snapshot that follows them. */
export interface Gap {
  readonly from: Index;
  readonly to: Index;
  readonly millis: number;
}

export interface End {
  /** The last entry that can be restored. */
  readonly id: EntryId;
  /** The newest that can be used. */
  readonly snapshot: SnapshotName | null;
  /** The time of that snapshot, or else of entry 1. */
  readonly startMillis: number | null;
  /** Of the data blobs that this snapshot and later entries may need, those that are listed. */
  readonly dataBlobs: readonly number[];
  /** The keys of the objects that a restore to the end begins and ends with; null if there is nothing to restore. */
  readonly keys: { readonly first: string; readonly last: string } | null;
}

/**
 * `known`: an entry up to which an earlier leader has found the archive whole, or 0. It saves listing the segments before.
 * An object that is damaged is passed over, so that its entries are written again.
 */
export async function findEnd(archive: Archive, known: Index, signal: AbortSignal): Promise<End> {
  const lister = archive.lister(signal);
  const base = await newestSnapshot(archive, signal);
  const first = base?.name ?? (await firstOf(lister.segments()));
  const baseIndex = base?.name.index ?? 0;
  // What an earlier leader has found may be gone, or in a folder that only it can see.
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

/** The last segment that follows the entry `index` without a hole, and its last entry. */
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

/** The gaps that end after `sinceMillis`, oldest first. Each ends at a snapshot, so older segments need not be listed. */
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
