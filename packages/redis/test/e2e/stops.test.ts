/** Tests that a planned stop of a worker still delivers the reply to every Redis command that was executed. */

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { connect as connectTls } from 'node:tls';
import { command } from '../../../../src/apps/resp/encode.ts';
import { splitAddress } from '../../../../src/net/address.ts';
import { Cluster } from '../../../../src/tools/cluster/cluster.ts';
import { until } from '../../../../src/tools/cluster/until.ts';
import { withCluster } from '../../../../test/harness/cluster.ts';
import { missing } from '../../../../test/harness/missing.ts';
import { RedisClient } from '../../../../test/harness/redis-client.ts';
import { askOwnServer, NEEDS_REDIS, roles, SOURCES, withEngine } from './servers.ts';

const BIG_BYTES = 24 * 1024 * 1024;
const CONSUMERS = 20;

/** Opens a connection to the cluster under test. */
let open: (address: string) => Socket;

async function ask(address: string, ...words: readonly string[]): Promise<unknown> {
  const client = RedisClient.over(open(address));
  return await client.call(...words).finally(() => client.close());
}

/**
 * Sends requests, closes the sending side, and returns the replies. A worker that has just stalled takes such a client
 * for gone, and executes none of its requests (net/request-reader.ts). A slow host causes stalls, so only that case is
 * tried again. A partial reply is returned.
 */
const askAndHalfClose = (address: string, requests: string): Promise<Buffer> =>
  until('the requests to be executed', async () => {
    const replies = Buffer.concat(await open(address).end(requests).toArray());
    return replies.length === 0 || replies.includes('-CLUSTERDOWN') ? undefined : replies;
  });

/**
 * Restarts the worker `stopped` while a producer pushes jobs at the leader, and consumers wait for them at the address
 * `through`. Every job that was popped must have been delivered.
 */
async function restartUnderJobs(cluster: Cluster, through: string, stopped: string): Promise<void> {
  const producer = RedisClient.over(open((await cluster.leader()).redis));
  await producer.call('DEL', 'jobs', 'made');
  let delivered = 0;
  const consumers = Array.from({ length: CONSUMERS }, async () => {
    const consumer = RedisClient.over(open(through));
    while (Array.isArray(await consumer.call('BRPOP', 'jobs', '0').catch(() => null))) delivered++;
  });
  const make = "redis.call('LPUSH', 'jobs', redis.call('INCR', 'made'))";
  const producers = Array.from({ length: 4 }, async () => {
    while (producer.open) await producer.call('EVAL', make, '0').catch(() => {});
  });
  await until('some jobs', () => (delivered > 50 ? true : undefined));
  await Promise.all([cluster.process(stopped).stop(), ...consumers]);
  producer.close();
  await Promise.all([cluster.startWorker(stopped), ...producers]);
  const taken = "return redis.call('GET', 'made') - redis.call('LLEN', 'jobs')";
  assert.equal(delivered, await ask((await cluster.leader()).redis, 'EVAL', taken, '0'));
}

/** A client pops a big element, and reads it only when `stopped` no longer listens. */
async function restartUnderSlowReader(cluster: Cluster, through: string, stopped: string): Promise<void> {
  const leader = await cluster.leader();
  await ask(leader.redis, 'SETRANGE', 'big', `${BIG_BYTES - 1}`, 'x');
  const reader = open(through);
  reader.write('GETDEL big\r\n');
  await once(reader, 'readable');
  const exited = cluster.process(stopped).stop();
  await until('the worker to leave', async () => ((await cluster.workerStatus(stopped)) ? undefined : true));
  let bytes = 0;
  for await (const chunk of reader) bytes += chunk.length;
  assert.equal(bytes, `$${BIG_BYTES}\r\n\r\n`.length + BIG_BYTES);
  await exited;
  await cluster.startWorker(stopped);
}

async function stops(context: TestContext, cluster: Cluster): Promise<void> {
  const cases = [
    ['learner', 'learner'],
    ['learner', 'leader'],
    ['leader', 'leader'],
  ] as const;
  // Over TLS, the slow readers below cover the first two cases.
  for (const [through, stopped] of cluster.tls === undefined ? cases : cases.slice(2)) {
    await context.test(`no job is lost through the ${through} when the ${stopped} stops`, async () => {
      const workers = await roles(cluster);
      await restartUnderJobs(cluster, workers[through].redis, workers[stopped].id);
    });
  }
  for (const [through, stopped] of cases.slice(0, 2)) {
    await context.test(`a slow reader at the ${through} gets a big reply when the ${stopped} stops`, async () => {
      const workers = await roles(cluster);
      await restartUnderSlowReader(cluster, workers[through].redis, workers[stopped].id);
    });
  }

  await context.test('a client that half-closes its connection gets all replies, and is unblocked', async () => {
    const { leader, learner } = await roles(cluster);
    await ask(learner.redis, 'SETRANGE', 'long', '999999', 'x');
    for (const { redis } of [leader, learner]) {
      const replies = await askAndHalfClose(redis, 'PING\r\nGET long\r\n');
      assert.equal(replies.length, '+PONG\r\n$1000000\r\n\r\n'.length + 1_000_000);
      const blocked = open(redis);
      blocked.write('BRPOP nothing 0\r\n');
      await until('a blocked client', async () =>
        /blocked_clients:1/.test(await askOwnServer(cluster, leader.id, 'info', 'clients')) ? true : undefined,
      );
      assert.deepEqual(await blocked.end().toArray(), []);
      assert.equal(await ask(redis, 'LPUSH', 'nothing', 'one'), 1);
      assert.equal(await ask(redis, 'RPOP', 'nothing'), 'one');
    }
  });

  await context.test('the worker can end a pause of writes while it has a new consumer to replicate', async () => {
    const { leader } = await roles(cluster);
    const admin = RedisClient.over(open(leader.redis));
    await admin.call('XGROUP', 'CREATE', 'orders', 'all', '$', 'MKSTREAM');
    await admin.call('CLIENT', 'PAUSE', '3600000', 'WRITE'); // the worker's own pause would expire and hide a deadlock
    const consumer = open(leader.redis).resume();
    const read = command('XREADGROUP', 'GROUP', 'all', 'ann', 'BLOCK', '0', 'STREAMS', 'orders', '>');
    consumer.write(Buffer.concat([command('PING'), read]));
    await until("the consumer and the worker's script to be held", async () =>
      /blocked_clients:2/.test(await askOwnServer(cluster, leader.id, 'info', 'clients')) ? true : undefined,
    );
    consumer.end();
    assert.equal(await admin.call('INCR', 'resumed').finally(() => admin.close()), 1);
  });
}

test('planned stops of workers lose no Redis reply', NEEDS_REDIS, (context) =>
  withCluster(withEngine({ scribes: 1 }), (cluster) => {
    open = (address) => connect(splitAddress(address));
    return stops(context, cluster);
  }),
);

test('planned stops of workers lose no Redis reply over TLS', NEEDS_REDIS, (context) =>
  withCluster(withEngine({ scribes: 1, tls: true }), async (cluster) => {
    const directory = await cluster.certify('client', 'shop');
    const [ca, cert, key] = ['ca.crt', 'tls.crt', 'tls.key'].map((name) => readFileSync(join(directory, name)));
    open = (address) => connectTls({ ...splitAddress(address), ca, cert, key, checkServerIdentity: () => undefined });
    await stops(context, cluster);
  }),
);

// Sidekiq runs jobs through rolling restarts of all workers. It takes a job with `BRPOP`, so every lost reply would
// be a lost job.

const JOBS = 500;
const WORKERS = 2;
/** Jobs are enqueued from shortly before each stop, so that the stop hits both busy and blocked consumers. */
const JOBS_PER_STOP = Math.ceil(JOBS / WORKERS);
const SCRIPT = join(SOURCES, 'applications', 'sidekiq.rb');

test('rolling restarts lose no job of Sidekiq', { skip: NEEDS_REDIS.skip || missing('sidekiq') }, (context) =>
  Cluster.with(withEngine({ scribes: 1, workers: WORKERS }), async (cluster) => {
    const notes = join(cluster.machineDirectory, 'notes');
    writeFileSync(notes, '');
    const done = (): string[] => readFileSync(notes, 'utf8').split('\n').slice(0, -1);
    const start = (program: string, words: readonly string[], redis: string) =>
      spawn(program, words, {
        env: { ...process.env, NOTES: notes, REDIS_URL: `redis://${redis}` },
        stdio: ['pipe', 'ignore', 'ignore'],
      });
    const consumers = cluster.workers.map(({ redis }) => start('sidekiq', ['-r', SCRIPT, '-c', '10'], redis));
    const producers = cluster.workers.map(({ redis }) => start('ruby', [SCRIPT], redis));
    let made = 0;
    const enqueue = async (producer: number, count: number): Promise<void> => {
      for (const last = Math.min(JOBS, made + count); made < last; await pause(1))
        producers[producer % WORKERS]!.stdin.write(`${made++}\n`);
    };
    try {
      const client = await RedisClient.connect((await cluster.leader()).redis);
      await until('all consumers', async () =>
        (await client.call('SCARD', 'processes')) === WORKERS ? true : undefined,
      );
      client.close();
      for (const [position, { id }] of cluster.workers.entries()) {
        const before = done().length;
        const enqueued = enqueue(position + 1, JOBS_PER_STOP);
        await until('jobs that are done', () => (done().length > before + 10 ? true : undefined));
        await cluster.process(id).stop();
        await cluster.startWorker(id);
        await until(`${id} to be ready`, async () =>
          (await cluster.workerStatus(id))?.notReady === null ? true : undefined,
        );
        await enqueued;
      }
      await until('all jobs', () => (new Set(done()).size === JOBS ? true : undefined));
      context.diagnostic(`${done().length - JOBS} of ${JOBS} jobs were done twice`);
    } finally {
      for (const child of [...consumers, ...producers]) child.kill('SIGKILL');
    }
  }),
);
