/** Formats the scribes of a cluster in this process, for tests that start a scribe without its peers. */
import { type ClusterFile, createCluster } from '../../src/ops/operator/files/cluster-file.ts';
import { makeCluster } from '../../src/ops/operator/offline/new-cluster.ts';
import { SMALL_SEGMENTS } from '../../src/tools/cluster/cluster.ts';

/** Writes `cluster.json` and a directory for each scribe into `directory`. `scribes` maps each id to an address. */
export async function formatCluster(
  directory: string,
  scribes: Readonly<Record<string, string>>,
): Promise<ClusterFile> {
  const file = createCluster(Object.entries(scribes).map(([scribeId, address]) => ({ scribeId, address })));
  await makeCluster(directory, file, SMALL_SEGMENTS);
  return file;
}
