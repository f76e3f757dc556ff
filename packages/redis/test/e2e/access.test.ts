/** Tests access to the Redis engine: its users, and what a worker does when its Redis server accepts no clients. */

import assert from 'node:assert/strict';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { Redis, type RedisOptions } from 'ioredis';
import { splitAddress } from '../../../../src/net/address.ts';
import { runCommand } from '../../../../src/tools/cluster/command.ts';
import { until } from '../../../../src/tools/cluster/until.ts';
import { createCluster, withCluster } from '../../../../test/harness/cluster.ts';
import { missing } from '../../../../test/harness/missing.ts';
import { RedisClient } from '../../../../test/harness/redis-client.ts';
import { temporaryDirectory } from '../../../../test/harness/temporary.ts';
import { NEEDS_REDIS, option, roles, serverOf, withEngine } from './servers.ts';

/** The reply to one command on a new connection, or its error as text. */
async function ask(options: RedisOptions, name: string, ...words: readonly string[]): Promise<unknown> {
  const redis = new Redis({ ...options, enableReadyCheck: false, retryStrategy: () => null } as object);
  let failure: unknown;
  redis.on('error', (error) => (failure ??= error));
  return await redis
    .call(name, ...words)
    .catch((error: unknown) => String(failure ?? error))
    .finally(() => redis.disconnect());
}

test('N09: every worker enforces the Redis users of a file, over TLS', NEEDS_REDIS, async (context) => {
  const scratch = temporaryDirectory();
  const users = join(scratch, 'users.acl');
  writeFileSync(users, 'user shop on >secret ~shop:* +@all\n');
  let withoutUsers = '';
  const flagsOf = (id: string) => (id === withoutUsers ? [] : [...option('users', users)]);
  await withCluster(withEngine({ scribes: 1, tls: true, flagsOf }), async (cluster) => {
    const { learner } = await roles(cluster);
    const ca = readFileSync(join(cluster.directory, learner.id, 'tls', 'ca.crt'));
    const anonymous = { ...splitAddress(learner.redis), tls: { ca, checkServerIdentity: () => undefined } };
    const shop = { ...anonymous, username: 'shop', password: 'secret' };
    await context.test('a client may do only what the file allows its user', async () => {
      assert.equal(await ask(shop, 'INCR', 'shop:sales'), 1);
      assert.match(String(await ask(shop, 'INCR', 'other')), /NOPERM/);
      assert.match(String(await ask(shop, 'REPLICAOF', 'NO', 'ONE')), /NOPERM/);
      assert.match(String(await ask(anonymous, 'GET', 'shop:sales')), /NOAUTH/);
    });

    const allSay = (text: string): Promise<true> =>
      until(`all workers to say "${text}"`, () =>
        cluster.workers.every(({ id }) => cluster.process(id).output.includes(text)) ? true : undefined,
      );
    await context.test('a change of the file takes effect without a restart', async () => {
      writeFileSync(users, 'user report on >other ~* +@read +@connection\n');
      await allSay('were read again'); // each worker reads the file by itself, and any of them may lead later
      await until('the user to be gone', async () =>
        /WRONGPASS/.test(String(await ask(shop, 'GET', 'shop:sales'))) ? true : undefined,
      );
      assert.equal(await ask({ ...shop, username: 'report', password: 'other' }, 'GET', 'shop:sales'), '1');
    });

    await context.test('an invalid file is ignored, also by Redis servers that start later', async () => {
      const report = { ...shop, username: 'report', password: 'other' };
      writeFileSync(users, 'user report on >third ~* +@all\nuser typo on +nonsense\n');
      await allSay('changed users are not used');
      for (const { id } of cluster.workers) process.kill(serverOf(cluster, id)!, 'SIGKILL');
      await until('new servers', async () => ((await ask(report, 'GET', 'shop:sales')) === '1' ? true : undefined));
    });

    await context.test(
      'a worker with users forwards no client to a leader that would ask for no password',
      async () => {
        writeFileSync(users, 'user report on >other ~* +@all\n');
        const [first, second] = cluster.workers;
        await Promise.all(cluster.workers.map(({ id }) => cluster.process(id).killHard()));
        withoutUsers = first!.id;
        await cluster.startWorker(first!.id);
        await cluster.leader();
        await cluster.startWorker(second!.id);
        assert.match(
          String(await ask({ ...anonymous, ...splitAddress(second!.redis) }, 'GET', 'shop:sales')),
          /CLUSTERDOWN|closed/,
        );
      },
    );
  });
});

test('a worker explains how to install Redis when the program is missing', async (context) => {
  const cluster = await createCluster(
    withEngine({ scribes: 1, workers: 1, workerFlags: option('server', 'no-such-server') }),
  );
  context.after(() => cluster.end());
  await assert.rejects(cluster.startAll(), {
    code: 'BAD_OPTION',
    message: /^w1: cannot find no-such-server; install Redis 7/,
  });
});

// A leader whose Redis server takes no new connections. Each case takes some seconds of health checks.

test('a leader recovers when its Redis server accepts no new connections', NEEDS_REDIS, (context) =>
  withCluster(withEngine({ scribes: 1 }), async (cluster) => {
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
    const replaced = async (injectFault: (id: string) => unknown): Promise<void> => {
      const { leader, learner } = await roles(cluster);
      const server = serverOf(cluster, leader.id);
      assert.equal(await (await served(leader.redis)).call('SET', 'server', `${server}`), 'OK');
      await injectFault(leader.id);
      await notReady(leader.id);
      await until('another server', () => (serverOf(cluster, leader.id) === server ? undefined : true));
      for (const { redis } of [learner, leader])
        assert.equal(await (await served(redis)).call('GET', 'server'), `${server}`);
    };

    await context.test('the server is replaced if its directory was removed', () =>
      replaced((id) => {
        const socket = [...cluster.process(id).output.matchAll(/"socket":"([^"]+)"/g)].at(-1)![1]!;
        rmSync(dirname(socket), { recursive: true });
      }),
    );

    await context.test('the server is replaced if it is out of file descriptors', { skip: missing('prlimit') }, () =>
      replaced((id) => runCommand('prlimit', `--pid=${serverOf(cluster, id)}`, '--nofile=4')),
    );

    await context.test('the server gets its `maxclients` back if a client has lowered it', async () => {
      const { leader } = await roles(cluster);
      const admin = await served(leader.redis);
      await admin.call('CONFIG', 'SET', 'maxclients', '1');
      assert.match(await notReady(leader.id), /max number of clients/);
      await served(leader.redis);
      assert.equal(await admin.call('PING'), 'PONG');
    });
  }),
);

test('a leader whose Redis server has reached `maxclients` is not ready, but keeps its clients', NEEDS_REDIS, () => {
  return withCluster(withEngine({ scribes: 1 }, 'few-clients.conf'), async (cluster) => {
    const leader = await cluster.leader();
    const clients: RedisClient[] = [];
    const whyNot = async () => (await cluster.workerStatus(leader.id))?.notReady;
    await until('a full server', async () => {
      const client = await RedisClient.connect(leader.redis);
      if ((await client.call('PING').catch(() => null)) === 'PONG') clients.push(client);
      return /max number of clients/.test(`${await whyNot()}`) ? true : undefined;
    });
    await pause(5000); // longer than the worker waits before it replaces a broken server
    for (const client of clients) assert.equal(await client.call('PING'), 'PONG');
    for (const client of clients) client.close();
    await until('readiness', async () => ((await whyNot()) === null ? true : undefined));
  });
});
