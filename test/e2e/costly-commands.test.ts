/**
 * Requests that are each within all limits, and would together cost the key-value store too much time or memory. After each kind,
 * both workers still have their first state machine, and the cluster serves. Runs in a soak.
 */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ENTRY, QUERY } from '../../src/apps/kv/store/entry-codec.ts';
import { Client } from '../../src/node/client/client.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { withCluster } from '../harness/cluster.ts';
import { RedisClient } from '../harness/redis-client.ts';

const KEYS = 200_000;
const MEGABYTE = 'm'.repeat(1_000_000);
const HARD_PATTERN = `${'*a'.repeat(500)}b`;

type Words = readonly string[];
const times = <T>(count: number, make: (number: number) => T): T[] =>
  Array.from({ length: count }, (_, number) => make(number));
async function pipeline(redis: RedisClient, commands: readonly Words[]): Promise<void> {
  for (let from = 0; from < commands.length; from += 1000)
    await Promise.all(commands.slice(from, from + 1000).map((words) => redis.call(...words)));
}
const transaction = (redis: RedisClient, commands: readonly Words[]) =>
  pipeline(redis, [['MULTI'], ...commands, ['EXEC']]);
const refused = (call: Promise<unknown>): Promise<void> => assert.rejects(call, { code: 'COMMAND_FAILED' });
const HUGE_COUNT = [0xff, 0xff, 0xff, 0x7f];

const VARIANTS: Readonly<Record<string, (redis: RedisClient, client: Client) => Promise<unknown>>> = {
  'a transaction of 20,000 searches': (redis) =>
    transaction(
      redis,
      times(20_000, () => ['KEYS', '*x']),
    ),
  'a hard pattern, again and again': async (redis) => {
    await pipeline(
      redis,
      times(500, (number) => ['SET', `${'a'.repeat(60_000)}${number}`, '']),
    );
    for (let round = 0; round < 3; round++) await redis.call('KEYS', HARD_PATTERN);
  },
  'a scan of everything with that pattern': (redis) =>
    redis.call('SCAN', '0', 'MATCH', HARD_PATTERN, 'COUNT', '2000000000'),
  'a transaction of digests': (redis) =>
    transaction(
      redis,
      times(2000, () => ['DEBUG', 'DIGEST']),
    ),
  'one large value, 60,000 times in one reply': (redis) => redis.call('MGET', ...times(60_000, () => 'large')),
  'the same in a transaction': (redis) =>
    transaction(
      redis,
      times(20_000, () => ['GET', 'large']),
    ),
  'a transaction of writes that each answer with it': (redis) =>
    transaction(
      redis,
      times(15_000, () => ['SET', 'large', '', 'NX', 'GET']),
    ),
  'a pipeline of such writes': (redis) =>
    pipeline(
      redis,
      times(500, () => ['SET', 'large', '', 'NX', 'GET']),
    ),
  'a large value that is taken for a number': (redis) =>
    transaction(
      redis,
      times(20_000, () => ['INCR', 'digits']),
    ),
  'a large value that grows and is read in turns': (redis) =>
    transaction(
      redis,
      times(20_000, (number) => (number % 2 === 0 ? ['APPEND', 'digits', '1'] : ['INCR', 'digits'])),
    ),
  'a transaction that swaps full databases': (redis) =>
    transaction(
      redis,
      times(20_000, () => ['SWAPDB', '0', '1']),
    ),
  'a transaction that moves a large value there and back': (redis) =>
    transaction(
      redis,
      times(5000, () => [
        ['MOVE', 'large', '1'],
        ['SELECT', '1'],
        ['MOVE', 'large', '0'],
        ['SELECT', '0'],
      ]).flat(),
    ),
  'keys that all expire at once': async (redis) => {
    const at = `${Date.now() + 5000}`;
    await pipeline(
      redis,
      times(KEYS, (number) => ['PEXPIREAT', `key:${number}`, at]),
    );
    await until('their end', async () => ((await redis.call('GET', 'key:0')) === null ? true : undefined));
  },
  'a command and a query that announce two billion words': async (_, client) => {
    await refused(client.propose(Buffer.from([ENTRY.pipeline, ...HUGE_COUNT, ...HUGE_COUNT])));
    await refused(client.read(Buffer.from([QUERY.commands, 0, ...new Array(8).fill(0), ...HUGE_COUNT])));
  },
  'more values than the heap can hold': async (redis) => {
    for (let number = 0; number < 600; number++)
      if ((await redis.call('SET', `full:${number}`, MEGABYTE)) !== 'OK') return await redis.call('FLUSHALL');
    return assert.fail('no write was refused');
  },
};

test('M03 M04: no client ends the workers', (context) =>
  withCluster(
    { workers: 2, workerNodeFlags: ['--max-old-space-size=450'], workerFlags: ['--election-timeout-millis', '3000'] },
    async (cluster) => {
      const redis = await RedisClient.connect((await cluster.leader()).redis);
      await using client = await Client.connect({ workers: cluster.workers.map(({ address }) => address) });
      await pipeline(redis, [
        ...times(KEYS, (number) => ['SET', `key:${number}`, '']),
        ['SET', 'large', MEGABYTE],
        ['SET', 'digits', '1'.repeat(900_000)],
      ]);
      const statuses = () => Promise.all(cluster.workers.map(({ id }) => cluster.workerStatus(id)));
      const incarnations = (await statuses()).map((status) => status?.incarnation);
      for (const [name, way] of Object.entries(VARIANTS)) {
        await context.test(name, async () => {
          await way(redis, client);
          const applied = await until('both workers', async () => {
            const all = (await redis.call('SET', 'alive', name)) === 'OK' ? await statuses() : [undefined];
            return all.every((status) => status?.notReady === null) ? all : undefined;
          });
          assert.deepEqual(
            applied.map((status) => status?.incarnation),
            incarnations,
          );
        });
      }
      redis.close();
    },
  ));
