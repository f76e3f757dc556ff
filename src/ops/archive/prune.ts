/**
 * Carries out retention: deletes the part of an archive that is older than the configured number of days. The leader
 * runs this periodically, and plan/retention.ts chooses the objects. Before anything is deleted, the snapshot that
 * replaces the old history is read in full. If that snapshot is damaged, the next older snapshot is tried.
 */
import { isScriptoriumError } from '../../base/errors.ts';
import type { Archive } from './archive.ts';
import type { SnapshotName } from './format/names.ts';
import { firstOf } from './lister.ts';
import { DAY_MILLIS, replacedBy } from './plan/retention.ts';

export interface PruneOptions {
  /** Every moment in this many days before `nowMillis` stays restorable. */
  readonly days: number;
  /** Milliseconds since 1970. */
  readonly nowMillis: number;
  readonly signal?: AbortSignal | undefined;
}

export interface Pruned {
  readonly deletedObjects: number;
  /** An error message for each snapshot that failed its check, and so could not replace older history. */
  readonly damage: readonly string[];
}

/**
 * Deletes the history that is no longer needed. It is safe to run this concurrently with writers or another `prune`,
 * and to abort it at any time. Rejects with the errors of `Archive`.
 */
export async function prune(archive: Archive, { days, nowMillis, signal }: PruneOptions): Promise<Pruned> {
  const damage: string[] = [];
  for await (const name of archive.lister(signal).snapshotsUntil({ millis: nowMillis - days * DAY_MILLIS })) {
    try {
      return { deletedObjects: await pruneBefore(archive, name, nowMillis, signal), damage };
    } catch (error) {
      if (!isScriptoriumError(error) || (error.code !== 'CORRUPT' && error.code !== 'RANGE_GONE')) throw error;
      damage.push(error.message);
    }
  }
  return { deletedObjects: 0, damage };
}

/** Checks the snapshot `name`, deletes what it replaces, and returns the number of deleted objects. */
async function pruneBefore(archive: Archive, name: SnapshotName, nowMillis: number, signal?: AbortSignal) {
  const lister = archive.lister(signal);
  const { dataBlobs, chunks, blocks } = await archive.getSnapshot(name, signal);
  const check = async (): Promise<void> => {
    for await (const _ of blocks());
    const listed = await lister.dataBlobsAmong(dataBlobs.live);
    // Check a needed data blob by reading it, in two cases:
    // - The data blob's id is at least `logStart`. The archive then still has the entries that filled the data blob.
    //   After pruning, the data blob may be the only copy of those bytes.
    // - The data blob is missing from the archive's listing.
    const logStart = (await firstOf(lister.segments()))?.firstIndex ?? 0;
    for (const id of dataBlobs.live) if (id >= logStart || !listed.has(id)) await archive.getDataBlob(id, signal);
  };
  let deleted = 0;
  for await (const keys of replacedBy(lister.objects, { name, dataBlobs, chunks }, nowMillis)) {
    if (deleted === 0) await check();
    await archive.delete(keys, signal);
    deleted += keys.length;
  }
  return deleted;
}
