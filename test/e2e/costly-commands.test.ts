/**
 * Requests that are each within all limits, and would together cost the key-value store too much time or memory. After each kind,
 * both workers still have their first state machine, and the cluster serves. Runs in a soak.
 */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ENTRY, QUERY } from '../../src/apps/kv/format.ts';
import { Client } from '../../src/node/client/client.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { withCluster } from '../harness/cluster.ts';
import { RedisClient } from '../harness/redis-client.ts';

const MEGABYTE = 'm'.repeat(1_000_000);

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
  'one large value, 20,000 times in one reply': (redis) =>
    transaction(
      redis,
      times(20_000, () => ['GET', 'large']),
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
  'a command and a query that announce two billion words': async (_, client) => {
    await refused(client.propose(Buffer.from([ENTRY.pipeline, ...HUGE_COUNT, ...HUGE_COUNT])));
    await refused(client.read(Buffer.from([QUERY.commands, ...HUGE_COUNT])));
  },
  'more values than the heap can hold': async (redis) => {
    const keys = times(200, (number) => `full:${number}`);
    for (const key of keys)
      if (/OOM/.test(String(await redis.call('SET', key, MEGABYTE)))) return await redis.call('DEL', ...keys);
    return assert.fail('no write was refused');
  },
};

test('M03 M04: no client ends the workers', (context) =>
  withCluster(
    { workers: 2, workerNodeFlags: ['--max-old-space-size=150'], workerFlags: ['--election-timeout-millis', '3000'] },
    async (cluster) => {
      const redis = await RedisClient.connect((await cluster.leader()).redis);
      await using client = await Client.connect({ workers: cluster.workers.map(({ address }) => address) });
      await pipeline(redis, [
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
