/** Tests live servers that do not answer in time, because they are frozen or behind a slow link. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { encodeCommand } from '../../src/apps/kv/format.ts';
import { Client } from '../../src/node/client/client.ts';
import type { Cluster } from '../../src/tools/cluster/cluster.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { withCluster } from '../harness/cluster.ts';
import { RedisClient } from '../harness/redis-client.ts';
import { verifyLogs } from './operations.ts';
import { ending } from './refusals.ts';

const addressesOf = (cluster: Cluster): string[] => cluster.workers.map(({ address }) => address);
const words = (...all: readonly string[]): Uint8Array[] => all.map((word) => Buffer.from(word));
const set = (key: string): Uint8Array => encodeCommand(words('SET', key, 'value'));

const write = (client: Client, key: string, deadlineMillis: number): Promise<string> =>
  ending(client.propose(set(key), { deadlineMillis }));

test('P19: no write is acknowledged while two of three scribes are frozen, and each error has the right outcome', () =>
  withCluster({ workers: 2 }, async (cluster) => {
    await using client = await Client.connect({ workers: addressesOf(cluster) });
    assert.equal(await write(client, 'before', 20_000), 'done', 'from here on it is linked to the leader');
    for (const id of ['b', 'c']) cluster.process(id).kill('SIGSTOP');
    const early = Array.from({ length: 20 }, (_, key) => write(client, `early:${key}`, 1_500));
    assert.deepEqual(new Set(await Promise.all(early)), new Set(['unknown']), 'they had reached the leader');
    // By now the leader has stepped down. But a call whose deadline ends while it is being refused is still unknown.
    let attempt = 0;
    const refused = await until('writes to be refused', async () => {
      attempt += 1;
      const keys = Array.from({ length: 20 }, (_, key) => `late:${attempt}:${key}`);
      const endings = await Promise.all(keys.map((key) => write(client, key, 300)));
      assert.ok(!endings.includes('done'));
      return endings.includes('unknown') ? undefined : keys;
    });
    for (const id of ['b', 'c']) cluster.process(id).kill('SIGCONT');
    const { redis } = await cluster.leader();
    assert.equal(await write(client, 'after', 20_000), 'done');
    const reader = await RedisClient.connect(redis);
    assert.equal(await reader.call('GET', 'after'), 'value');
    for (const key of refused) assert.equal(await reader.call('GET', key), null);
    reader.close();
    await verifyLogs(cluster);
  }));

// Workers reach the scribes over a slow but working link. No server may be mistaken for dead.

const MEBIBYTE = 1024 * 1024;

test('N19 P07: a leader keeps its term while large appends fill a slow link', () =>
  withCluster({ workers: 2, relayed: true, speed: { bytesPerSecond: MEBIBYTE } }, async (cluster) => {
    const leader = await cluster.leader();
    await using client = await Client.connect({ workers: [leader.address] });
    const value = Buffer.alloc(MEBIBYTE - 1024);
    const write = (key: number): Promise<unknown> =>
      client.propose(encodeCommand([Buffer.from('SET'), Buffer.from(`${key}`), value]), { deadlineMillis: 120_000 });
    const { term } = (await cluster.workerStatus(leader.id))!;
    await Promise.all([0, 1, 2, 3, 4, 5].map(write));
    const after = (await cluster.workerStatus(leader.id))!;
    assert.deepEqual([after.role, after.term], ['leader', term]);

    // Restarted workers read the whole log from the scribes, over the same slow links.
    for (const { id } of cluster.workers) await cluster.process(id).killHard();
    for (const { id } of cluster.workers) await cluster.startWorker(id);
    await write(0);
  }));
