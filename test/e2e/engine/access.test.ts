/** Who reaches a Redis server behind the log, and which servers a worker takes. */

import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { Redis, type RedisOptions } from 'ioredis';
import { splitAddress } from '../../../src/net/address.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { createCluster, withCluster } from '../../harness/cluster.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';
import { NEEDS_REDIS, roles, serverOf, withEngine } from './servers.ts';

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

test('N09: over TLS, the users of a file may do what it says, through every worker', NEEDS_REDIS, async () => {
  const scratch = temporaryDirectory();
  const users = join(scratch, 'users.acl');
  writeFileSync(users, 'user shop on >secret ~shop:* +@all\n');
  let withoutUsers = '';
  const flagsOf = (id: string) => (id === withoutUsers ? [] : ['--redis-users', users]);
  await withCluster(withEngine({ tls: true, flagsOf }), async (cluster) => {
    const { follower } = await roles(cluster);
    const ca = readFileSync(join(cluster.directory, follower.id, 'tls', 'ca.crt'));
    const anonymous = { ...splitAddress(follower.redis), tls: { ca, checkServerIdentity: () => undefined } };
    const shop = { ...anonymous, username: 'shop', password: 'secret' };
    assert.equal(await ask(shop, 'INCR', 'shop:sales'), 1);
    assert.match(String(await ask(shop, 'INCR', 'other')), /NOPERM/);
    assert.match(String(await ask(shop, 'REPLICAOF', 'NO', 'ONE')), /NOPERM/);
    assert.match(String(await ask(anonymous, 'GET', 'shop:sales')), /NOAUTH/);
    const allSay = (text: string): Promise<true> =>
      until(`all workers to say "${text}"`, () =>
        cluster.workers.every(({ id }) => cluster.process(id).output.includes(text)) ? true : undefined,
      );
    writeFileSync(users, 'user report on >other ~* +@read +@connection\n');
    await allSay('were read again'); // each worker reads the file by itself, and any of them may lead later
    await until('the user to be gone', async () =>
      /WRONGPASS/.test(String(await ask(shop, 'GET', 'shop:sales'))) ? true : undefined,
    );
    assert.equal(await ask({ ...shop, username: 'report', password: 'other' }, 'GET', 'shop:sales'), '1');

    // A mistake in the file changes nothing, also not for the next servers.
    const report = { ...shop, username: 'report', password: 'other' };
    writeFileSync(users, 'user report on >third ~* +@all\nuser typo on +nonsense\n');
    await allSay('changed users are not used');
    for (const { id } of cluster.workers) process.kill(serverOf(cluster, id)!, 'SIGKILL');
    await until('new servers', async () => ((await ask(report, 'GET', 'shop:sales')) === '1' ? true : undefined));

    // A leader without users asks for no password, so no stranger may be passed on to it.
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
  });
});

test('without the program, a worker says how to get one', async (context) => {
  const cluster = await createCluster({ scribes: 1, workers: 1, workerFlags: ['--engine', 'no-such-server'] });
  context.after(() => cluster.end());
  await assert.rejects(cluster.startWorker('w1'), {
    code: 'BAD_OPTION',
    message: /^w1: there is no no-such-server; install Redis 7/,
  });
});
