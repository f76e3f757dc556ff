/** Formats the scribes of a cluster in this process, for tests that start a scribe without its peers. */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import {
  type ClusterFile,
  createCluster,
  type FormatOptions,
  formatScribe,
  writeClusterFile,
} from '../../src/ops/operator/files/cluster-file.ts';
import { SMALL_SEGMENTS } from '../../src/tools/cluster/cluster.ts';

/** Writes `cluster.json` and a directory for each of its scribes into `directory`. */
export async function makeCluster(directory: string, file: ClusterFile, options: FormatOptions): Promise<void> {
  mkdirSync(directory, { recursive: true });
  for (const { scribeId } of file.scribes) await formatScribe(file, scribeId, join(directory, scribeId), options);
  await writeClusterFile(join(directory, 'cluster.json'), file);
}

/** Like `makeCluster`, for a new cluster with small segments. `scribes` maps each id to an address. */
export async function formatCluster(
  directory: string,
  scribes: Readonly<Record<string, string>>,
): Promise<ClusterFile> {
  const file = createCluster(Object.entries(scribes).map(([scribeId, address]) => ({ scribeId, address })));
  await makeCluster(directory, file, SMALL_SEGMENTS);
  return file;
}
