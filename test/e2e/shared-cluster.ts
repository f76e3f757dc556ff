/** Lets several tests use one cluster of real processes, because starting the servers costs more than most tests do. */
import { after } from 'node:test';
import type { Cluster, ClusterOptions } from '../../src/tools/cluster/cluster.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { startCluster } from '../harness/cluster.ts';

export type WithCluster = (use: (cluster: Cluster) => Promise<void>) => Promise<void>;

/**
 * Returns a function like `withCluster` for the tests of the enclosing suite or file. The first test starts the cluster,
 * and later tests find the data of earlier tests in it. Workers that a test has killed are restarted for the next test.
 * If `use` rejects, the cluster is ended, so that the next test gets a new cluster and does not fail too.
 */
export function sharedCluster(options: ClusterOptions = {}): WithCluster {
  let shared: Cluster | undefined;
  after(() => shared?.end());
  return async (use) => {
    shared ??= await startCluster(options);
    const cluster = shared;
    try {
      await cluster.startWorkers(cluster.workers.filter(({ id }) => !cluster.isRunning(id)));
      await untilAllFollow(cluster);
      await use(cluster);
    } catch (error) {
      shared = undefined;
      await cluster.endAfter(() => Promise.reject(error));
    }
  };
}

const untilAllFollow = (cluster: Cluster): Promise<true> =>
  until('a leader that all workers follow', async () => {
    const leader = await cluster.leader();
    const statuses = await Promise.all(cluster.workers.map(({ id }) => cluster.workerStatus(id)));
    return statuses.every((status) => status?.leader?.workerId === leader.id) || undefined;
  });
