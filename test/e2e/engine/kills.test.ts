/** kill -9 under load, of the leading worker, of its Redis server, of both, and of everything. A soak does it 52 times. */

import { test } from 'node:test';
import type { Cluster } from '../../../src/tools/cluster/cluster.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { withCluster } from '../../harness/cluster.ts';
import { RedisClient } from '../../harness/redis-client.ts';
import { budget } from '../../harness/tier.ts';
import { NEEDS_REDIS, sameState, serverOf, withEngine } from './servers.ts';
import { Witnesses } from './witnesses.ts';

const ROUNDS = budget(1, 13);
const ANSWERS_BETWEEN = 8000;

function killServer(cluster: Cluster, id: string): void {
  const server = serverOf(cluster, id);
  if (server !== undefined) process.kill(server, 'SIGKILL');
}

async function restartWorker(cluster: Cluster, id: string): Promise<void> {
  await cluster.process(id).killHard();
  await cluster.startWorker(id);
}

const KILLS: readonly ((cluster: Cluster, leader: string) => Promise<void> | void)[] = [
  restartWorker,
  killServer,
  (cluster, leader) => {
    killServer(cluster, leader);
    return restartWorker(cluster, leader);
  },
  async (cluster) => {
    for (const { id } of cluster.workers) killServer(cluster, id);
    await Promise.all([...cluster.workers, ...cluster.scribes].map(({ id }) => cluster.process(id).killHard()));
    await cluster.startAll();
  },
];

test('R25: no write that was acknowledged or read is lost, whatever is killed', NEEDS_REDIS, (context) =>
  withCluster(withEngine({ workerFlags: ['--snapshot-log-mib', '1'] }), async (cluster) => {
    const witnesses = new Witnesses(cluster.workers.map(({ redis }) => redis));
    const goesOn = async (): Promise<void> => {
      const wanted = witnesses.answers + ANSWERS_BETWEEN;
      await until('answers', () => (witnesses.answers >= wanted ? true : undefined));
    };
    try {
      for (let round = 0; round < ROUNDS; round++) {
        for (const kill of KILLS) {
          await goesOn();
          await kill(cluster, (await cluster.leader()).id);
        }
      }
      await goesOn();
    } finally {
      await witnesses.stop();
    }
    await sameState(cluster);
    await witnesses.verify(await RedisClient.connect((await cluster.leader()).redis));
    const { logStart } = (await cluster.scribeStatus('a'))!;
    context.diagnostic(
      `${ROUNDS * KILLS.length} kills, ${witnesses.answers} answers, a snapshot covers ${logStart.index} entries`,
    );
  }),
);
