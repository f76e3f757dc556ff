import type { Cluster } from '../../src/tools/cluster/cluster.ts';

/** The leading worker and another one. */
export async function roles(cluster: Cluster) {
  const leader = await cluster.leader();
  return { leader, learner: cluster.workers.find(({ id }) => id !== leader.id)! };
}
