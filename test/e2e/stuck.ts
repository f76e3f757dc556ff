/** Workers that have stopped before a log entry that their state machines cannot apply. */
import { workerStatus } from '../../src/net/rpc/status-queries.ts';
import type { Cluster } from '../../src/tools/cluster/cluster.ts';
import { until } from '../../src/tools/cluster/until.ts';

/** Resolves with the index of the entry before which all workers have stopped. */
export const whereAllStopped = (cluster: Cluster): Promise<number> =>
  until('all workers have stopped before one entry', async () => {
    const statuses = await Promise.all(cluster.workers.map(({ address }) => workerStatus(address)));
    const named = statuses.map((status) => /past the entry at index (\d+)/.exec(status?.notReady ?? '')?.[1]);
    return named[0] !== undefined && named.every((one) => one === named[0]) ? Number(named[0]) : undefined;
  });
