/** Creates a cluster on one machine: first a directory for each scribe, then the cluster file. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { cannotMake } from '../../../storage/file-errors.ts';
import type { PackProgress } from '../../../wire/pack.ts';
import type { Archive } from '../../archive/archive.ts';
import { type Restored, type RestoreOptions, restoreFromArchive } from '../archive/restore.ts';
import { type ClusterFile, type FormatOptions, formatScribe, writeClusterFile } from '../files/cluster-file.ts';
import { emptyDirectory, makeDirectory } from '../files/directories.ts';
import type { SnapshotFile } from '../files/snapshot-file.ts';
import { formatFromSnapshot } from './restored-cluster.ts';

/**
 * The cluster begins with the snapshot in `backup`, if there is one. Rejects with NOT_EMPTY if a directory holds data. After
 * any error, the directories formatted so far are emptied.
 */
export async function makeCluster(
  directory: string,
  cluster: ClusterFile,
  options: FormatOptions,
  backup: SnapshotFile | null = null,
  progress?: PackProgress,
): Promise<void> {
  makeDirectory(directory);
  const formatted: string[] = [];
  try {
    for (const { scribeId } of cluster.scribes) {
      const home = join(directory, scribeId);
      if (backup === null) await formatScribe(cluster, scribeId, home, options);
      else await formatFromSnapshot(cluster, scribeId, home, backup, options, progress);
      formatted.push(home);
    }
    await writeClusterFile(join(directory, 'cluster.json'), cluster);
  } catch (error) {
    for (const home of formatted) await emptyDirectory(home);
    throw error;
  }
}

/**
 * The cluster begins with the history in an archive, which is read once for all scribes. Rejects with BAD_OPTION,
 * RANGE_GONE, CORRUPT, WRONG_KEY or STORE_FAILED if the archive does not yield it, and with NOT_EMPTY or an error of the
 * disk.
 */
export async function restoreCluster(
  directory: string,
  cluster: ClusterFile,
  archive: Archive,
  options: RestoreOptions,
): Promise<Restored> {
  const path = join(directory, 'cluster.json');
  if (existsSync(path)) throw cannotMake(path, { code: 'EEXIST' }); // before hours of reading
  makeDirectory(directory);
  const homes = cluster.scribes.map(({ scribeId }) => ({ scribeId, directory: join(directory, scribeId) }));
  const restored = await restoreFromArchive(archive, cluster, homes, options);
  try {
    await writeClusterFile(path, restored.cluster);
  } catch (error) {
    for (const home of homes) await emptyDirectory(home.directory);
    throw error;
  }
  return restored;
}
