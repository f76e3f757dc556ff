/** A leader whose Redis server takes no new connections. Each case takes some seconds of health checks. */

import assert from 'node:assert/strict';
import { rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { missing, runCommand } from '../../../src/tools/cluster/command.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { withCluster } from '../../harness/cluster.ts';
import { RedisClient } from '../../harness/redis-client.ts';
import { NEEDS_REDIS, REDIS_SERVER, roles, SOURCES, serverOf, withEngine } from './servers.ts';

test('a leader whose server takes no new connections', NEEDS_REDIS, (context) =>
  withCluster(withEngine(), async (cluster) => {
    const notReady = (id: string): Promise<string> =>
      until(
        'a reason',
        async () => /takes no new connections.*/.exec(`${(await cluster.workerStatus(id))?.notReady}`)?.[0],
      );
    const served = (address: string): Promise<RedisClient> =>
      until('a new connection that is served', async () => {
        const client = await RedisClient.connect(address);
        return (await client.call('PING').catch(() => null)) === 'PONG' ? client : void client.close();
      });
    const replaced = async (harm: (id: string) => unknown): Promise<void> => {
      const { leader, follower } = await roles(cluster);
      const server = serverOf(cluster, leader.id);
      assert.equal(await (await served(leader.redis)).call('SET', 'server', `${server}`), 'OK');
      await harm(leader.id);
      await notReady(leader.id);
      await until('another server', () => (serverOf(cluster, leader.id) === server ? undefined : true));
      for (const { redis } of [follower, leader])
        assert.equal(await (await served(redis)).call('GET', 'server'), `${server}`);
    };

    await context.test('is replaced if its directory was removed', () =>
      replaced((id) => {
        const socket = [...cluster.process(id).output.matchAll(/"socket":"([^"]+)"/g)].at(-1)![1]!;
        rmSync(dirname(socket), { recursive: true });
      }),
    );

    await context.test('is replaced if it is out of descriptors', { skip: missing('prlimit') }, () =>
      replaced((id) => runCommand('prlimit', `--pid=${serverOf(cluster, id)}`, '--nofile=4')),
    );

    await context.test('gets its `maxclients` back if a client has lowered it', async () => {
      const { leader } = await roles(cluster);
      const admin = await served(leader.redis);
      await admin.call('CONFIG', 'SET', 'maxclients', '1');
      assert.match(await notReady(leader.id), /max number of clients/);
      await served(leader.redis);
      assert.equal(await admin.call('PING'), 'PONG');
    });
  }),
);

test('a server that is merely full is not ready, but keeps its clients', NEEDS_REDIS, () => {
  const workerFlags = ['--engine', REDIS_SERVER, '--engine-config', join(SOURCES, 'few-clients.conf')];
  return withCluster({ workers: 2, workerFlags }, async (cluster) => {
    const leader = await cluster.leader();
    const clients: RedisClient[] = [];
    const whyNot = async () => (await cluster.workerStatus(leader.id))?.notReady;
    await until('a full server', async () => {
      const client = await RedisClient.connect(leader.redis);
      if ((await client.call('PING').catch(() => null)) === 'PONG') clients.push(client);
      return /max number of clients/.test(`${await whyNot()}`) ? true : undefined;
    });
    await pause(5000); // no event tells that nothing happens: this is longer than a server gets that must be replaced
    for (const client of clients) assert.equal(await client.call('PING'), 'PONG');
    for (const client of clients) client.close();
    await until('readiness', async () => ((await whyNot()) === null ? true : undefined));
  });
});
