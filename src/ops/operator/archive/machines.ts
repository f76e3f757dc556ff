/**
 * Finds the shards of named machines in an archive, and prunes the histories of deleted machines.
 *
 * An archive knows a shard only by its number. The names are in the configurations of shard 0, so each function here
 * takes the archive of shard 0.
 *
 * Retention is the job of a shard's leader, and a deleted machine has no leader. So its history stays until an operator
 * prunes it. A shard counts as deleted only if the archive itself says so. A running cluster knows of a deletion
 * earlier, but until the deletion is archived, a restore to the newest entry still needs the shard.
 */

import { isScriptoriumError } from '../../../base/errors.ts';
import { isDeletedShard, shardNumbered } from '../../../core/shards.ts';
import type { Configuration } from '../../../core/types.ts';
import type { Archive } from '../../archive/archive.ts';
import { FOLDERS, parseSegmentKey, parseSnapshotKey, WORKERS_FOLDER } from '../../archive/format/names.ts';
import type { Until } from '../../archive/plan/restore.ts';
import type { StoredObject } from '../../archive/store/store.ts';
import { oneShardNamed } from '../control/shard-contacts.ts';
import { Route } from './route.ts';

const KEYS_PER_DELETION = 1000;

/** Returns the list of machines at a time, or the newest list. Shard 0 may be quiet, and end before that time. */
async function listAt(archive: Archive, millis?: number): Promise<Pick<Configuration, 'machines' | 'nextShard'>> {
  const route = await Route.to(archive, millis === undefined ? undefined : { millis });
  return (await route.orToEnd().configuration()) ?? {};
}

/**
 * Returns the archive of the shard `name`, such as `seats/3`. If `until` is a time, the name means what it meant then,
 * so a deleted machine can be found too. Rejects with BAD_OPTION, which lists the shards, if no shard has that name.
 */
export async function archiveOfShard(archive: Archive, name: string, until: Until | undefined): Promise<Archive> {
  const list = await listAt(archive, until !== undefined && 'millis' in until ? until.millis : undefined);
  return archive.forShard(oneShardNamed(list, name).shard);
}

/** What an archive still holds of one shard of a deleted machine. */
export interface DeletedShard {
  /** The machine's name. If the archive of shard 0 no longer tells the name, this is the shard's number instead. */
  readonly machine: string;
  /** The shard's number, as in the folder `shards/N/`. */
  readonly shard: number;
  readonly bytes: number;
  /** The time of the last archived entry, in milliseconds since 1970; null if no entry is left. */
  readonly lastMillis: number | null;
}

/** Yields all objects of one shard. Pointers come before their targets, and the newest archive segment comes last. */
async function* objectsOf(archive: Archive): AsyncGenerator<StoredObject, void> {
  const { byIndex, byTime, snapshots, segments, ...others } = FOLDERS;
  for (const folder of [byIndex, byTime, snapshots, ...Object.values(others), WORKERS_FOLDER, segments])
    yield* archive.lister().objects(folder);
}

/** Returns the name of the machine that had the shard at a time, unless retention has removed that time from shard 0. */
async function nameAt(archive: Archive, shard: number, millis: number | null): Promise<string | undefined> {
  try {
    return millis === null ? undefined : shardNumbered(await listAt(archive, millis), shard)?.machine.name;
  } catch (error) {
    if (isScriptoriumError(error) && ['BAD_OPTION', 'RANGE_GONE', 'CORRUPT'].includes(error.code)) return undefined;
    throw error;
  }
}

/** Lists the deleted shards of which the archive still holds something. Changes nothing. */
export async function deletedShardsIn(archive: Archive): Promise<readonly DeletedShard[]> {
  const list = await listAt(archive);
  const found: DeletedShard[] = [];
  for (let shard = 1; shard < (list.nextShard ?? 1); shard++) {
    if (!isDeletedShard(list, shard)) continue;
    let bytes: number | null = null;
    let firstMillis: number | null = null;
    let lastMillis: number | null = null;
    for await (const object of objectsOf(archive.forShard(shard))) {
      bytes = (bytes ?? 0) + object.bytes;
      lastMillis = parseSegmentKey(object.key)?.lastMillis ?? parseSnapshotKey(object.key)?.millis ?? lastMillis;
      firstMillis ??= lastMillis;
    }
    if (bytes === null) continue;
    // A busy shard writes its last entries just after its deletion, when shard 0 no longer lists it.
    const name = (await nameAt(archive, shard, lastMillis)) ?? (await nameAt(archive, shard, firstMillis));
    found.push({ machine: name ?? `${shard}`, shard, bytes, lastMillis });
  }
  return found;
}

/**
 * Deletes all objects of a deleted shard. After a failure, it is safe to call this again. The newest archive segment is
 * deleted last and alone, because a restore would take a history without its end for that of a quiet shard.
 */
export async function pruneDeletedShard(archive: Archive, { shard }: DeletedShard): Promise<void> {
  const own = archive.forShard(shard);
  const keys: string[] = [];
  for await (const { key } of objectsOf(own))
    if (keys.push(key) > KEYS_PER_DELETION) await own.delete(keys.splice(0, KEYS_PER_DELETION));
  for (const some of [keys.slice(0, -1), keys.slice(-1)]) if (some.length > 0) await own.delete(some);
}
