/**
 * `npm run bench -- failover [ROUNDS]` measures how long writes stop after the leader is killed or frozen, in a cluster
 * with default settings.
 */
import { Cluster } from '../src/tools/cluster/cluster.ts';
import { roundsAsked } from './rounds.ts';
import { describeGaps, FROZEN, KILLED, writeGaps } from './write-gap.ts';

const rounds = roundsAsked(20);
for (const loss of [KILLED, FROZEN])
  await Cluster.with({}, async (cluster) => {
    console.log(describeGaps(loss, await writeGaps(cluster, loss, rounds)));
  });
