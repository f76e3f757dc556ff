/**
 * Crowds at the ports of a cluster with certificates: connections that say nothing or half of something, and slow ones. Meanwhile
 * writes go on, and a scribe that was away finds its way back through the crowd.
 */

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { Client } from '../../src/node/client/client.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { withCluster } from '../harness/cluster.ts';
import { budget } from '../harness/tier.ts';
import { Crowd } from './crowd.ts';
import { INCREMENT } from './writers.ts';

/** Connections to each port. */
const CROWD = budget(400, 20_000);
/** Connections to each port that send a byte every second. */
const SLOW = budget(50, 200);
const ANSWERS = budget(20, 500);
const MAX_GROWTH_KIBIBYTES = 160 * 1024;

const memoryOf = (pid: number): number =>
  Number(/^VmRSS:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]);

test('N11 N12 N14: crowds of silent and slow connections end no service, and lock no member out', (context) =>
  withCluster({ workers: 2, tls: true }, async (cluster) => {
    const shop = await cluster.certify('client', 'shop');
    await using client = await Client.connect({ workers: cluster.workers.map(({ address }) => address), tls: shop });
    const write = async (): Promise<void> => {
      for (let count = 0; count < ANSWERS; count += 1) await client.propose(INCREMENT, { deadlineMillis: 60_000 });
    };
    await write();
    const servers = [...cluster.scribes, ...cluster.workers];
    const memory = servers.map(({ id }) => memoryOf(cluster.process(id).pid));

    const leader = await cluster.leader();
    const [scribe] = cluster.scribes;
    for (const address of [leader.address, leader.redis, leader.admin, scribe!.address]) {
      const crowd = new Crowd(address, address === leader.admin ? null : shop);
      await crowd.addSlow(SLOW);
      await crowd.addSilent(CROWD);
      await write();
      if (address === scribe!.address) {
        // The worker that leads has to get through the crowd again.
        await cluster.process(leader.id).killHard();
        await cluster.startWorker(leader.id);
        await until(
          'the worker to be linked again',
          async () =>
            (await cluster.scribeStatus(scribe!.id))?.workers.some(({ workerId }) => workerId === leader.id) ||
            undefined,
        );
      }
      crowd.leave();
    }
    await write();
    for (const [at, { id }] of servers.entries()) {
      assert.ok(cluster.isRunning(id), `${id} ended`);
      const grown = memoryOf(cluster.process(id).pid) - memory[at]!;
      context.diagnostic(`${id} grew by ${grown} KiB`);
      assert.ok(grown < MAX_GROWTH_KIBIBYTES, `${id} grew by ${grown} KiB`);
    }
  }));
