/** Archives a cluster of real processes, and restores another cluster from that archive. */
import assert from 'node:assert/strict';
import { Archive } from '../../src/ops/archive/archive.ts';
import { openStore } from '../../src/ops/archive/store/open.ts';
import { Cluster, type ClusterOptions } from '../../src/tools/cluster/cluster.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { succeedHere } from '../cli/in-process.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { listingOf } from '../ops/archive/listing.ts';

export const SMALL = { scribes: 1, workers: 1 };

export const commitIndexOf = async (cluster: Cluster): Promise<number> =>
  (await cluster.workerStatus('w1'))!.commitIndex;

/**
 * Runs `live` on a cluster with an archive. Ends the cluster when the archive is complete and verified, and returns the
 * archive's URL.
 */
export async function archiveOf(
  options: ClusterOptions,
  live: (cluster: Cluster, archive: Archive) => Promise<void>,
): Promise<string> {
  const url = temporaryDirectory();
  await Cluster.with(
    { ...options, workerFlags: [...(options.workerFlags ?? []), '--archive', url] },
    async (cluster) => {
      const archive = new Archive(openStore(url), cluster.clusterId);
      await live(cluster, archive);
      const end = await commitIndexOf(cluster);
      await until('the archive', async () =>
        (await listingOf(archive)).segments.find(({ lastIndex }) => lastIndex >= end),
      );
      const verified = await succeedHere('archive', 'verify', '--cluster', cluster.clusterFile);
      assert.match(verified, /can be restored: from entry 1 /);
    },
  );
  return url;
}

export const restoring = (options: ClusterOptions, url: string, index: number, ...flags: string[]): ClusterOptions => ({
  ...options,
  restore: ['--from', url, '--until', `${index}`, ...flags],
});
