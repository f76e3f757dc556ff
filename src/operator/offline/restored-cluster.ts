/** Makes a new cluster that begins with a snapshot of another one, such as a backup. */
import type { ScribeId } from '../../core/types.ts';
import { ScriptoriumError } from '../../errors.ts';
import { Journal } from '../../storage/journal.ts';
import { CLUSTER_GROUP } from '../../storage/journal-types.ts';
import type { PackProgress } from '../../wire/packs/pack.ts';
import type { Snapshot } from '../../wire/snapshot.ts';
import { type ClusterFile, type FormatOptions, firstEntry, memberOf } from '../files/cluster-file.ts';
import { emptyDirectory, makeDirectory } from '../files/directories.ts';
import type { SnapshotFile } from '../files/snapshot-file.ts';
import { indexLeap } from './index-leap.ts';
import { OfflineJournal } from './offline-journal.ts';
import { copyPacks } from './offline-packs.ts';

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
  const { clusterId, restored } = cluster;
  if (restored?.digest !== backup.snapshot.digest || restored.id.index !== backup.snapshot.id.index)
    throw new ScriptoriumError('BAD_OPTION', 'the cluster did not begin with this snapshot');
  const { storageUuid } = memberOf(cluster, scribeId);
  makeDirectory(directory);
  await Journal.format({ directory, identity: { clusterId, scribeId, storageUuid }, ...options });
  try {
    await OfflineJournal.withAll([directory], options.allowBuffered === true, async ([opened]) => {
      const { journal } = opened!;
      journal.saveHardState(CLUSTER_GROUP, { term: firstEntry(cluster).term, votedFor: null });
      if (backup.bundle !== undefined) await opened!.storeBundle(backup.bundle);
      await copyPacks(backup.packs ?? [], directory, clusterId, progress);
      await opened!.beginWith({ snapshot: withMembers(backup.snapshot, cluster), blocks: backup.blocks });
    });
  } catch (error) {
    await emptyDirectory(directory);
    throw error;
  }
}

/** The snapshot also stands for the first entry of the new cluster, which holds the members and leaves the state as it was. */
function withMembers(snapshot: Snapshot, cluster: ClusterFile): Snapshot {
  const { scribes, quorums, createdMillis } = cluster;
  const id = firstEntry(cluster);
  const configuration = quorums === undefined ? { scribes } : { scribes, quorums };
  const timestampMillis = Math.max(createdMillis, snapshot.timestampMillis);
  return { ...snapshot, id, timestampMillis, configuration: { id, configuration } };
}
