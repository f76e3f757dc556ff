/** Makes a new cluster that begins with a snapshot of another one, such as a backup. */

import { ScriptoriumError } from '../../../base/errors.ts';
import type { ScribeId } from '../../../core/types.ts';
import { type PackProgress, withProgress } from '../../../wire/pack.ts';
import type { Snapshot } from '../../../wire/snapshot.ts';
import { type ClusterFile, type FormatOptions, firstEntry, firstMembers } from '../files/cluster-file.ts';
import type { SnapshotFile } from '../files/snapshot-file.ts';
import { indexLeap } from './index-leap.ts';
import { NewScribes } from './new-scribes.ts';

/** Returns the file of a new cluster with a note that it begins with this snapshot. */
export const restoredFrom = (
  cluster: ClusterFile,
  { clusterId, snapshot: { id, digest, timestampMillis } }: SnapshotFile,
): ClusterFile => ({
  ...cluster,
  restored: { clusterId, id, digest, firstIndex: id.index + indexLeap(timestampMillis, cluster.createdMillis) + 1 },
});

/**
 * Formats `directory` for an initial scribe of the cluster, and stores the snapshot and its packs there. Rejects with BAD_OPTION if the
 * cluster began with another snapshot or with none. After any error, the directory is blank.
 */
export async function formatFromSnapshot(
  cluster: ClusterFile,
  scribeId: ScribeId,
  directory: string,
  backup: SnapshotFile,
  options: FormatOptions = {},
  progress?: PackProgress,
): Promise<void> {
  const { restored } = cluster;
  if (restored?.digest !== backup.snapshot.digest || restored.id.index !== backup.snapshot.id.index)
    throw new ScriptoriumError('BAD_OPTION', 'the cluster did not begin with this snapshot');
  await NewScribes.make(cluster, [{ scribeId, directory }], options, async (scribes) => {
    scribes.enterTerm(firstEntry(cluster).term);
    if (backup.bundle !== undefined) await scribes.storeBundle(backup.bundle);
    for (const pack of withProgress(backup.packs ?? [], progress)) await scribes.storePack(pack);
    await scribes.beginWith({ snapshot: withMembers(backup.snapshot, cluster), blocks: backup.blocks });
  });
}

/** The snapshot also stands for the first entry of the new cluster, which holds the members and leaves the state as it was. */
function withMembers(snapshot: Snapshot, cluster: ClusterFile): Snapshot {
  const id = firstEntry(cluster);
  const configuration = firstMembers(cluster);
  const timestampMillis = Math.max(cluster.createdMillis, snapshot.timestampMillis);
  return { ...snapshot, id, timestampMillis, configuration: { id, configuration } };
}
