/**
 * The one test of real processes in `npm test`: three scribes and two workers lose their leader under load. Each call
 * increments a counter, so a lost or repeated call shows in the count.
 */
import { test } from 'node:test';
import { Client } from '../../src/node/client/client.ts';
import { withCluster } from '../harness/cluster.ts';
import { verifyLogs } from './operations.ts';
import { Writers } from './writers.ts';

test('C01 R8 R9 P18: every call counts once when the leader is killed, and when the next leader freezes', () =>
  withCluster({ workers: 2 }, async (cluster) => {
    await using client = await Client.connect({ workers: cluster.workers.map(({ address }) => address) });
    const writers = new Writers(client);
    await writers.more();

    const killed = await cluster.leader();
    await cluster.process(killed.id).killHard();
    await writers.more();
    await cluster.startWorker(killed.id);

    const frozen = await cluster.leader();
    cluster.process(frozen.id).kill('SIGSTOP');
    await writers.more();
    cluster.process(frozen.id).kill('SIGCONT');
    await writers.more();

    await writers.stop();
    await verifyLogs(cluster);
  }));
