/** Carries out retention. It deletes nothing in favour of a snapshot that it has not just read to its end. */
import { isScriptoriumError } from '../../base/errors.ts';
import type { Archive } from './archive.ts';
import type { SnapshotName } from './format/names.ts';
import { firstOf } from './lister.ts';
import { DAY_MILLIS, replacedBy } from './plan/retention.ts';

export interface PruneOptions {
  /** Every time within so many days before `nowMillis` stays restorable. */
  readonly days: number;
  /** Milliseconds since 1970. */
  readonly nowMillis: number;
  readonly signal?: AbortSignal | undefined;
}

export interface Pruned {
  readonly deletedObjects: number;
  /** What is wrong with each snapshot that could have replaced older objects, and therefore has not. */
  readonly damage: readonly string[];
}

/** May run beside writers and another `prune`, and may be stopped at any time. Rejects like the methods of `Archive`. */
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

async function pruneBefore(archive: Archive, name: SnapshotName, nowMillis: number, signal?: AbortSignal) {
  const lister = archive.lister(signal);
  const { dataBlobs, blocks } = await archive.getSnapshot(name, signal);
  const check = async (): Promise<void> => {
    for await (const _ of blocks());
    const listed = await lister.dataBlobsAmong(dataBlobs.live);
    // A data blob is read before the log goes that it was made from. Fetching one that is not listed rejects with the error that names it.
    const logStart = (await firstOf(lister.segments()))?.firstIndex ?? 0;
    for (const id of dataBlobs.live) if (id >= logStart || !listed.has(id)) await archive.getDataBlob(id, signal);
  };
  let deleted = 0;
  for await (const keys of replacedBy(lister.objects, { name, dataBlobs }, nowMillis)) {
    if (deleted === 0) await check();
    await archive.delete(keys, signal);
    deleted += keys.length;
  }
  return deleted;
}
