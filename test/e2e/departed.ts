/** Checks that a waiting request is dropped when its client disconnects, at any port that speaks the Redis protocol. */

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import type { TestContext } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { splitAddress } from '../../src/net/address.ts';
import type { Cluster } from '../../src/tools/cluster/cluster.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { RedisClient } from '../harness/redis-client.ts';
import { reset } from '../harness/reset.ts';
import { roles } from './roles.ts';

/** Long enough to count as a stall, and too short for an election. */
const FROZEN_MILLIS = 800;
export const FOR_DEPARTED = { scribes: 1, workers: 2, workerFlags: ['--election-timeout-millis', '2000'] };

async function send(address: string, requests: string): Promise<Socket> {
  const socket = connect(splitAddress(address)).on('error', () => {});
  await new Promise((resolve) => socket.write(requests, resolve));
  return socket;
}

/**
 * Sends three writes between `begin` and `end`, while the worker cannot execute them. One client closes its connection,
 * one resets it, and one stays. Only the write of the client that stays may be executed.
 */
async function onlyWhoStays(address: string, key: string, begin: () => unknown, end: () => unknown): Promise<void> {
  await begin();
  const [closes, resets, stays] = await Promise.all(
    [1, 10, 100].map((amount) => send(address, `INCRBY ${key} ${amount}\r\n`)),
  );
  await pause(FROZEN_MILLIS);
  closes!.destroy();
  reset(resets!);
  await pause(100); // no event shows when the worker has noticed the closed connections
  await end();
  assert.equal(`${(await once(stays!, 'data'))[0]}`, ':100\r\n');
  stays!.destroy();
  const client = await RedisClient.connect(address);
  assert.equal(await client.call('INCRBY', key, '0'), 100);
  client.close();
}

export async function departedClients(context: TestContext, cluster: Cluster): Promise<void> {
  for (const role of ['leader', 'learner'] as const) {
    await context.test(`the ${role} answers a client that has only half-closed its connection`, async () => {
      const { redis } = (await roles(cluster))[role];
      // A new leader needs a moment until its Redis server takes clients. In that moment it rightly refuses a client
      // that may have left, so an ordinary client first waits until the worker serves.
      const ordinary = await RedisClient.connect(redis);
      assert.equal(await ordinary.call('INCR', `open-${role}`), 1);
      ordinary.close();
      const socket = connect(splitAddress(redis)).end(`INCR half-${role}\r\n`);
      assert.equal(`${Buffer.concat(await socket.toArray())}`, ':1\r\n');
    });
    await context.test(`a frozen ${role} drops the requests of departed clients when it resumes`, async () => {
      const { id, redis } = (await roles(cluster))[role];
      const worker = cluster.process(id);
      await onlyWhoStays(
        redis,
        role,
        () => worker.kill('SIGSTOP'),
        () => worker.kill('SIGCONT'),
      );
    });
  }
  await context.test('a new leader drops the requests of clients that left during the election', async () => {
    const { leader, learner } = await roles(cluster);
    const scribe = cluster.process('a');
    const begin = async (): Promise<void> => {
      scribe.kill('SIGSTOP');
      await cluster.process(leader.id).killHard();
      await until('no leader', async () =>
        (await cluster.workerStatus(learner.id))?.leader === null ? true : undefined,
      );
    };
    await onlyWhoStays(learner.redis, 'waited', begin, () => scribe.kill('SIGCONT'));
  });
}
