/** Restores a cluster on one machine: first a directory for each scribe, then the cluster file. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { cannotMake } from '../../../storage/file-errors.ts';
import type { Archive } from '../../archive/archive.ts';
import { type Restored, type RestoreOptions, restoreFromArchive } from '../archive/restore.ts';
import { type ClusterFile, writeClusterFile } from '../files/cluster-file.ts';
import { emptyDirectory, makeDirectory } from '../files/directories.ts';

/**
 * Creates a cluster by restoring an archive. One pass over the archive fills the directories of all scribes. Rejects
 * with BAD_OPTION, RANGE_GONE, CORRUPT, WRONG_KEY or STORE_FAILED if the archive cannot be restored as requested. May
 * also reject with NOT_EMPTY or a disk error.
 */
export async function restoreCluster(
  directory: string,
  cluster: ClusterFile,
  archive: Archive,
  options: RestoreOptions,
): Promise<Restored> {
  const path = join(directory, 'cluster.json');
  // Check this first, so that the operator does not get the error after hours of reading.
  if (existsSync(path)) throw cannotMake(path, { code: 'EEXIST' });
  makeDirectory(directory);
  const locations = cluster.scribes.map(({ scribeId }) => ({ scribeId, directory: join(directory, scribeId) }));
  const restored = await restoreFromArchive(archive, cluster, locations, options);
  try {
    await writeClusterFile(path, restored.cluster);
  } catch (error) {
    for (const home of locations) await emptyDirectory(home.directory);
    throw error;
  }
  return restored;
}
