/** Creates a cluster on one machine: first a directory for each scribe, then the cluster file. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { cannotMake } from '../../../storage/file-errors.ts';
import type { Archive } from '../../archive/archive.ts';
import { type Restored, type RestoreOptions, restoreFromArchive } from '../archive/restore.ts';
import { type ClusterFile, type FormatOptions, formatScribe, writeClusterFile } from '../files/cluster-file.ts';
import { emptyDirectory, makeDirectory } from '../files/directories.ts';

/** Rejects with NOT_EMPTY if a directory holds data. After any error, the directories formatted so far are emptied. */
export async function makeCluster(directory: string, cluster: ClusterFile, options: FormatOptions): Promise<void> {
  makeDirectory(directory);
  const formatted: string[] = [];
  try {
    for (const { scribeId } of cluster.scribes) {
      const home = join(directory, scribeId);
      await formatScribe(cluster, scribeId, home, options);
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
