/** A request whose client has left is not executed later, neither by the key-value store nor by a Redis server behind the log. */

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { type TestContext, test } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { splitAddress } from '../../src/net/address.ts';
import type { Cluster } from '../../src/tools/cluster/cluster.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { withCluster } from '../harness/cluster.ts';
import { RedisClient } from '../harness/redis-client.ts';
import { NEEDS_REDIS, roles, withEngine } from './engine/servers.ts';

/** Long enough to count as a stall, and too short for an election. */
const FROZEN_MILLIS = 800;
const OPTIONS = { workers: 2, workerFlags: ['--election-timeout-millis', '2000'] };

async function send(address: string, requests: string): Promise<Socket> {
  const socket = connect(splitAddress(address)).on('error', () => {});
  await new Promise((resolve) => socket.write(requests, resolve));
  return socket;
}

/** One client that closes, one that resets, and one that stays. Only the write of the last one may be executed. */
async function onlyWhoStays(address: string, key: string, begin: () => unknown, end: () => unknown): Promise<void> {
  await begin();
  const [closes, resets, stays] = await Promise.all(
    [1, 10, 100].map((amount) => send(address, `INCRBY ${key} ${amount}\r\n`)),
  );
  await pause(FROZEN_MILLIS);
  closes!.destroy();
  resets!.resetAndDestroy();
  await pause(100); // nothing tells when the worker has seen that
  await end();
  assert.equal(`${(await once(stays!, 'data'))[0]}`, ':100\r\n');
  stays!.destroy();
  const client = await RedisClient.connect(address);
  assert.equal(await client.call('INCRBY', key, '0'), 100);
  client.close();
}

async function cases(context: TestContext, cluster: Cluster): Promise<void> {
  for (const role of ['leader', 'follower'] as const) {
    await context.test(`a client that only ends its side is served by the ${role}`, async () => {
      const socket = connect(splitAddress((await roles(cluster))[role].redis)).end(`INCR half-${role}\r\n`);
      assert.equal(`${Buffer.concat(await socket.toArray())}`, ':1\r\n');
    });
    await context.test(`the request lay in the socket of a frozen ${role}`, async () => {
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
  await context.test('the request waited at the next leader', async () => {
    const { leader, follower } = await roles(cluster);
    const signal = (name: NodeJS.Signals): void => {
      for (const { id } of cluster.scribes.slice(1)) cluster.process(id).kill(name);
    };
    const begin = async (): Promise<void> => {
      signal('SIGSTOP');
      await cluster.process(leader.id).killHard();
      await until('no leader', async () =>
        (await cluster.workerStatus(follower.id))?.leader === null ? true : undefined,
      );
    };
    await onlyWhoStays(follower.redis, 'waited', begin, () => signal('SIGCONT'));
  });
}

test('clients that leave the key-value store', (context) => withCluster(OPTIONS, (cluster) => cases(context, cluster)));

test('clients that leave a Redis server', NEEDS_REDIS, (context) =>
  withCluster(withEngine(OPTIONS), (cluster) => cases(context, cluster)),
);
