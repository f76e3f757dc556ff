/** Tests Redis commands on real clusters with the Redis engine, and that their effects reach all workers. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Client } from '../../../../src/node/client/client.ts';
import type { Cluster } from '../../../../src/tools/cluster/cluster.ts';
import { runCommand, scriptorium } from '../../../../src/tools/cluster/command.ts';
import { until } from '../../../../src/tools/cluster/until.ts';
import { operate, succeedHere } from '../../../../test/cli/in-process.ts';
import { assertRefused } from '../../../../test/e2e/refusals.ts';
import { withCluster } from '../../../../test/harness/cluster.ts';
import { RedisClient } from '../../../../test/harness/redis-client.ts';
import {
  askOwnServer,
  engineFlags,
  NEEDS_REDIS,
  option,
  portOf,
  roles,
  sameState,
  serverOf,
  statOf,
  withEngine,
} from './servers.ts';

const LIBRARY = "#!lua name=shop\nredis.register_function('answer', function() return 42 end)";
const POLLING_LIBRARY = `#!lua name=polling
redis.register_function('poll', function(keys) redis.call('XREADGROUP', 'GROUP', 'all', 'ann', 'STREAMS', keys[1], '0') end)`;
const LARGE = 'x'.repeat(5 * 1024 * 1024);

/** Sends commands that depend on randomness, on the time and on scripts, and a value larger than a log entry. */
async function writeAllKinds(redis: RedisClient): Promise<void> {
  const replies = await Promise.all([
    redis.call('SADD', 'cards', ...'abcdefghijklmnopqrstuvwxyz'),
    redis.call('SPOP', 'cards', '9'),
    redis.call('XADD', 'events', '*', 'kind', 'sale'),
    redis.call('EVAL', "return redis.call('RPUSH', KEYS[1], redis.call('TIME')[2])", '1', 'times'),
    redis.call('SET', 'lasting', 'yes', 'EX', '1000'),
    redis.call('FUNCTION', 'LOAD', 'REPLACE', LIBRARY),
    redis.call('MULTI'),
    redis.call('APPEND', 'large', LARGE),
    redis.call('ZINCRBY', 'ranks', '1.5', 'ann'),
    redis.call('EXEC'),
  ]);
  assert.deepEqual(
    replies.flat().filter((reply) => reply instanceof Error),
    [],
  );
}

async function takeSnapshot(cluster: Cluster): Promise<void> {
  const stdout = await succeedHere('snapshot', 'take', '--compact', '--cluster', cluster.clusterFile);
  assert.match(stdout, /took a snapshot of Redis/);
}

const logWasDropped = (cluster: Cluster, after: number): Promise<number> =>
  until('the log to be dropped', async () => {
    const starts = await Promise.all(
      cluster.scribes.map(async ({ id }) => (await cluster.scribeStatus(id))?.logStart.index ?? 0),
    );
    return Math.min(...starts) > after ? Math.min(...starts) : undefined;
  });

test('the Redis engine executes commands and replicates their effects', NEEDS_REDIS, (context) =>
  withCluster(withEngine({ scribes: 1 }), async (cluster) => {
    const { leader, learner } = await roles(cluster);
    const direct = await RedisClient.connect(leader.redis);
    const passed = await RedisClient.connect(learner.redis);

    await context.test('commands that depend on randomness, time or scripts leave all servers equal', async () => {
      await writeAllKinds(direct);
      await writeAllKinds(passed);
      assert.equal(await passed.call('GET', 'large'), LARGE + LARGE);
      assert.notEqual(await sameState(cluster), '0'.repeat(40));
    });

    await context.test('a key that expires on the leader is removed from all servers', async () => {
      await direct.call('SET', 'brief', 'yes', 'PX', '20');
      await until('the expiry', async () => ((await direct.call('GET', 'brief')) === null ? true : undefined));
      await sameState(cluster);
    });

    await context.test('a blocked client and a subscriber are served', async () => {
      const popped = passed.call('BLPOP', 'jobs', '0');
      await direct.call('RPUSH', 'jobs', 'first');
      assert.deepEqual(await popped, ['jobs', 'first']);
      const subscriber = await RedisClient.connect(learner.redis);
      await subscriber.call('PSUBSCRIBE', '*');
      const message = subscriber.pushed();
      await direct.call('PUBLISH', 'news', 'hello');
      assert.deepEqual(await message, ['pmessage', '*', 'news', 'hello']);
      subscriber.close();
    });

    await context.test('WAIT counts the log as one replica', async () => {
      assert.deepEqual(await Promise.all([passed.call('INCR', 'n'), passed.call('WAIT', '1', '0')]), [1, 1]);
      assert.equal(await passed.call('WAIT', '2', '10'), 1);
    });

    await context.test('INFO reports the role master through a learner', async () => {
      assert.match(String(await passed.call('INFO', 'replication')), /role:master/);
    });

    await context.test("a client cannot take control of the worker's Redis server", async () => {
      for (const words of ['REPLICAOF 127.0.0.1 1', 'SHUTDOWN', 'MONITOR', 'ACL SETUSER default +@all'])
        assert.match(String(await passed.call(...words.split(' '))), /NOPERM/, words);
      const server = serverOf(cluster, leader.id);
      assert.equal(await direct.call('CLIENT', 'KILL', 'USER', 'scriptorium'), 3);
      assert.equal(await direct.call('INCR', 'n'), 2);
      assert.equal(serverOf(cluster, leader.id), server);
    });

    await context.test('an endless script makes the server answer BUSY, and can be killed', async () => {
      await direct.call('CONFIG', 'SET', 'busy-reply-threshold', '10');
      const endless = passed.call('EVAL', 'while true do end', '0');
      await until('a busy server', async () =>
        /BUSY/.test(await askOwnServer(cluster, leader.id, 'ping')) ? true : undefined,
      );
      assert.match(String(await direct.call('GET', 'n')), /BUSY/);
      assert.equal(await direct.call('SCRIPT', 'KILL'), 'OK');
      assert.match(String(await endless), /killed/);
    });

    await context.test('commands and code for a state machine are refused', async () => {
      await using client = await Client.connect({ workers: [learner.address] });
      await assert.rejects(client.propose(Buffer.of(3)), { code: 'BAD_OPTION', outcome: 'not-executed' });
      await assert.rejects(client.read(Buffer.of(3)), { code: 'BAD_OPTION' });
      const upgradeCode = ['upgrade-code', '--cluster', cluster.clusterFile, '--machine', import.meta.filename];
      await assertRefused(upgradeCode, { exit: 2, code: 'BAD_OPTION', reason: /run Redis/ });
    });

    await context.test('R25: new workers get the state from a snapshot and the log after it', async () => {
      await direct.call('FUNCTION', 'LOAD', POLLING_LIBRARY);
      // The replication stream names a database only when it changes, so a snapshot must record the current one.
      await direct.call('SELECT', '5');
      await direct.call('SET', 'before', 'snapshot');
      await takeSnapshot(cluster);
      await direct.call('SET', 'after', 'snapshot');
      const dropped = await logWasDropped(cluster, 0);
      const digest = await sameState(cluster);
      const servers = cluster.workers.map(({ id }) => serverOf(cluster, id)!);
      await Promise.all(cluster.workers.map(({ id }) => cluster.process(id).killHard()));
      await until('the servers to end with their workers', () =>
        servers.some((pid) => /\) [^Z]/.test(statOf(pid))) ? undefined : true,
      );

      await cluster.startWorker(learner.id);
      const alone = await RedisClient.connect(learner.redis);
      assert.equal(await alone.call('DEBUG', 'DIGEST'), digest);
      assert.equal(await alone.call('FCALL', 'answer', '0'), 42);

      // A worker that is alone takes the snapshot itself, while it executes commands.
      let counted = 0;
      let isTaken = false;
      const counting = (async () => {
        while (!isTaken)
          counted = Number((await Promise.all(Array.from({ length: 50 }, () => alone.call('INCR', 'counted')))).at(-1));
      })();
      await takeSnapshot(cluster).finally(() => (isTaken = true));
      await counting;
      await logWasDropped(cluster, dropped);
      await cluster.startWorker(leader.id);
      await sameState(cluster);
      assert.equal(await askOwnServer(cluster, leader.id, 'get', 'counted'), `${counted}`);
    });

    await context.test('a stream consumer is replicated when a function from an earlier term creates it', async () => {
      const redis = await RedisClient.connect((await cluster.leader()).redis);
      await redis.call('XGROUP', 'CREATE', 'events', 'all', '$');
      await redis.call('FCALL', 'poll', '1', 'events');
      await redis.call('SET', 'polled', 'yes');
      await sameState(cluster);
      for (const { id } of cluster.workers)
        assert.match(await askOwnServer(cluster, id, 'xinfo', 'consumers', 'events', 'all'), /ann/);
    });

    await context.test(
      "M07: a worker does not start if its server lacks capabilities of the log's writer",
      async () => {
        await cluster.process(leader.id).killHard();
        const { stderr } = await scriptorium(
          ...[
            'worker',
            '--peers',
            cluster.peers.join(),
            '--id',
            'less',
            '--listen',
            leader.address,
            ...option('listen', leader.redis),
          ],
          ...engineFlags('few-databases.conf'),
        );
        assert.match(
          stderr,
          /CODE_MISSING: the snapshot was written by a server with .*databases=16, and this one has .*databases=2/,
        );
      },
    );
  }),
);

// A poison entry: it crashes every Redis server that executes it.

/** Only the leader's server learns that the string is gone, so no other one can execute the `RPUSH`. */
const HALF_HIDDEN = `redis.set_repl(redis.REPL_NONE) redis.call('DEL', 'name')
redis.set_repl(redis.REPL_ALL) return redis.call('RPUSH', 'name', 'ann')`;

test(
  'M06: a worker stops before a poison entry, and continues in the right database when the entry is skipped',
  NEEDS_REDIS,
  () => {
    return withCluster(withEngine({ scribes: 1, workers: 1 }, 'strict.conf'), async (cluster) => {
      const { id, redis } = await cluster.leader();
      const client = await RedisClient.connect(redis);
      await client.call('SELECT', '3');
      await client.call('SET', 'name', 'text');
      await client.call('SELECT', '0');
      await client.call('SET', 'before', 'yes');
      await client.call('SELECT', '3');
      assert.equal(await client.call('EVAL', HALF_HIDDEN, '0'), 1);
      await client.call('SET', 'after', 'yes');
      process.kill(serverOf(cluster, id)!, 'SIGKILL');
      const index = await until('the worker to stop', async () => {
        const status = await cluster.workerStatus(id);
        return status?.role === 'leader' ? /skip --index (\d+)/.exec(status.notReady ?? '')?.[1] : undefined;
      });
      await operate(cluster, 'skip', '--index', index);
      const again = await RedisClient.connect(redis);
      assert.equal(await again.call('GET', 'before'), 'yes');
      await again.call('SELECT', '3');
      assert.deepEqual(await again.call('MGET', 'name', 'after'), ['text', 'yes']);
    });
  },
);

// A benchmark may put synthetic load on a cluster that runs Redis. The Redis servers never see that load.

const WRITES = 20;

test(
  'Redis writes complete while synthetic load occupies every slot for a batch in flight',
  NEEDS_REDIS,
  async (context) => {
    const workerFlags = [
      '--max-batches-in-flight',
      '1',
      '--max-batch-bytes',
      '4096',
      '--election-timeout-millis',
      '3000',
    ];
    await withCluster(withEngine({ scribes: 1, workerFlags }), async (cluster) => {
      const { leader } = await roles(cluster);
      const client = await Client.connect({ workers: [leader.address], responseTimeoutMillis: 60_000 });
      context.after(() => client.close());
      const fill = (): Promise<unknown> =>
        client.proposeSyntheticBatch([Buffer.alloc(4096)], { deadlineMillis: 600_000 });
      await fill();
      let isOver = false;
      const loads = Array.from({ length: 8 }, async () => {
        while (!isOver) await fill();
      });
      const { stdout } = await runCommand('redis-cli', '-p', portOf(leader.redis), '-r', `${WRITES}`, 'incr', 'sales');
      isOver = true;
      await Promise.all(loads);
      assert.equal(stdout.trim().split('\n').at(-1), `${WRITES}`);
      await sameState(cluster);
    });
  },
);
