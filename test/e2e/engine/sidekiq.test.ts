/**
 * Jobs of Sidekiq through rolling restarts of three workers.
 * Sidekiq takes a job with `BRPOP`, so one reply that is lost is one job that is lost.
 */

import { spawn } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { Cluster } from '../../../src/tools/cluster/cluster.ts';
import { missing } from '../../../src/tools/cluster/command.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { RedisClient } from '../../harness/redis-client.ts';
import { budget } from '../../harness/tier.ts';
import { NEEDS_REDIS, SOURCES, withEngine } from './servers.ts';

const JOBS = budget(500, 5000);
const ROUNDS = budget(1, 10);
const WORKERS = 3;
/** Jobs are enqueued from shortly before each stop on, so that it meets consumers that are busy and ones that are blocked. */
const JOBS_PER_STOP = Math.ceil(JOBS / (ROUNDS * WORKERS));
const SCRIPT = join(SOURCES, 'applications', 'sidekiq.rb');

test('rolling restarts lose no job of Sidekiq', { skip: NEEDS_REDIS.skip || missing('sidekiq') }, (context) =>
  Cluster.with(withEngine({ workers: WORKERS }), async (cluster) => {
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
      for (let round = 1; round <= ROUNDS; round++) {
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
      }
      await until('all jobs', () => (new Set(done()).size === JOBS ? true : undefined));
      context.diagnostic(`${done().length - JOBS} of ${JOBS} jobs were done twice`);
    } finally {
      for (const child of [...consumers, ...producers]) child.kill('SIGKILL');
    }
  }),
);
