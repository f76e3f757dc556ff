/**
 * Sends requests that are each within all limits, but could together cost a state machine too much time or memory.
 * After each kind of request, no state machine may have been restarted, and the cluster must still serve.
 */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { ENTRY, QUERY } from '../../src/apps/kv/format.ts';
import type { ScriptoriumError } from '../../src/base/errors.ts';
import { Client } from '../../src/node/client/client.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { createCluster, withCluster } from '../harness/cluster.ts';
import { RedisClient } from '../harness/redis-client.ts';
import { assertRefused } from './refusals.ts';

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
  'a transaction reads one large value 20,000 times': (redis) =>
    transaction(
      redis,
      times(20_000, () => ['GET', 'large']),
    ),
  'a transaction increments a very long number 20,000 times': (redis) =>
    transaction(
      redis,
      times(20_000, () => ['INCR', 'digits']),
    ),
  'a transaction appends to a very long number and increments it in turns': (redis) =>
    transaction(
      redis,
      times(20_000, (number) => (number % 2 === 0 ? ['APPEND', 'digits', '1'] : ['INCR', 'digits'])),
    ),
  'a command and a query announce two billion words': async (_, client) => {
    await refused(client.propose(Buffer.from([ENTRY.pipeline, ...HUGE_COUNT, ...HUGE_COUNT])));
    await refused(client.read(Buffer.from([QUERY.commands, ...HUGE_COUNT])));
  },
  'a client writes more values than the heap can hold': async (redis) => {
    const keys = times(200, (number) => `full:${number}`);
    for (const key of keys)
      if (/OOM/.test(String(await redis.call('SET', key, MEGABYTE)))) return await redis.call('DEL', ...keys);
    return assert.fail('no write was refused');
  },
};

test("M03 M04: the workers' state machines survive costly requests", (context) =>
  withCluster(
    {
      scribes: 1,
      workers: 2,
      workerNodeFlags: ['--max-old-space-size=150'],
      workerFlags: ['--election-timeout-millis', '3000'],
    },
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

// Clients write more than the heap of the state machine can hold, to real processes.

const CALLERS = 32;
const deadlineMillis = 60_000;
const SMALL_HEAP = ['--max-old-space-size=40'];
const LARGE_HEAP = ['--max-old-space-size=400'];
/** Texts that are forced in after the first refusal, so that later measurements also find the heap full. */
const FURTHER = 200;
const TEXT = Buffer.alloc(16 * 1024, 'x');

test('M15: a leader refuses commands before its heap is full', async (context) => {
  const cluster = await createCluster({
    scribes: 1,
    workers: 2,
    machine: join(import.meta.dirname, '../node/machine/machines/keeper.js'),
  });
  await cluster.endAfter(async () => {
    await cluster.startAll([]);
    await cluster.startWorker('w1', SMALL_HEAP);
    await using client = await Client.connect({ workers: cluster.workers.map(({ address }) => address) });
    const numberIn = (answer: Uint8Array): number => Number(Buffer.from(answer).toString());
    const propose = async (command: Uint8Array, evenIfFull = false): Promise<number> =>
      numberIn((await client.propose(command, { deadlineMillis, evenIfFull })).result);
    /** Resolves with undefined if the leader's memory is full. Any other error fails the test. */
    const write = (): Promise<number | undefined> =>
      propose(TEXT).catch((error: ScriptoriumError) => {
        assert.deepEqual([error.code, error.outcome], ['MEMORY_FULL', 'not-executed'], String(error));
        return undefined;
      });
    const accepted = (): Promise<number> => until('a write to be accepted', write);
    let acknowledged = 0;
    const flood = async (): Promise<void> => {
      while ((await write()) !== undefined) acknowledged++;
    };

    await Promise.all(Array.from({ length: CALLERS }, flood));
    context.diagnostic(`${acknowledged} writes were accepted`);
    await Promise.all(Array.from({ length: FURTHER }, () => propose(TEXT, true)));
    const kept = acknowledged + FURTHER;
    await context.test('reads are still answered', async () => {
      assert.equal(numberIn(await client.read(new Uint8Array(0), { deadlineMillis })), kept);
    });

    await context.test('`status` reports the full memory', async () => {
      const reason = /the state needs \d+ % of the 40(\.0)? MiB/;
      await assertRefused(['status', '--cluster', cluster.clusterFile], { exit: 4, code: 'MEMORY_FULL', reason });
    });

    await context.test('a worker with a larger heap takes over and accepts commands', async () => {
      await cluster.startWorker('w2', LARGE_HEAP);
      assert.equal(await accepted(), kept + 1);
      assert.equal((await cluster.leader()).id, 'w2');
    });

    await context.test('commands are accepted again after a command with `evenIfFull` has removed data', async () => {
      await cluster.process('w2').killHard();
      await assert.rejects(propose(TEXT), { code: 'MEMORY_FULL' });
      assert.equal(await propose(Buffer.from('drop'), true), 0);
      assert.equal(await accepted(), 1);
    });
    assert.doesNotMatch(cluster.output(), /died/);
  });
});
