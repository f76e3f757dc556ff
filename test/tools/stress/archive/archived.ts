/** Helpers with which a stress run waits for the archive of its cluster to catch up. */
import type { Index } from '../../../../src/core/types.ts';
import type { WorkerStatus } from '../../../../src/net/status/status.ts';
import { archiveStats } from '../../../../src/ops/archive/service/status.ts';
import type { Cluster } from '../../../../src/tools/cluster/cluster.ts';
import { until } from '../../../../src/tools/cluster/until.ts';

/** After damage, the archive may have to resume at a new snapshot, which gives way to the clients. */
const STEP_MILLIS = 300_000;

const askLeader = async (cluster: Cluster) => await cluster.workerStatus((await cluster.leader()).id);

export const leaderStatus = (cluster: Cluster): Promise<WorkerStatus> =>
  until('the status of the leader', () => askLeader(cluster));

/** Resolves when the leader reports that the archive holds all entries up to `index`. */
export async function archivedThrough(cluster: Cluster, index: Index): Promise<void> {
  // The time limit applies to each step, because a load can leave the archive far behind.
  for (let reached = 0; reached < index; )
    reached = await until(
      `the archive to have entry ${index}`,
      async () => {
        const now = archiveStats(await askLeader(cluster))?.progress?.index ?? 0;
        return now > reached ? now : undefined;
      },
      STEP_MILLIS,
    );
}
