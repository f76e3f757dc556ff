/** Runs unmodified redis-benchmark, redis-cli and ioredis against the key-value store, at a leader and a learner. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Redis } from 'ioredis';
import type { Cluster } from '../../src/tools/cluster/cluster.ts';
import { runCommand } from '../../src/tools/cluster/command.ts';
import { missing } from '../harness/missing.ts';
import { assertRefused } from './refusals.ts';
import { sharedCluster } from './shared-cluster.ts';

const portOf = (address: string): string => address.slice(address.lastIndexOf(':') + 1);
const onCluster = sharedCluster({ scribes: 1, workers: 2 });

/** Both Redis ports, the leader's first. */
async function redisPorts(cluster: Cluster): Promise<string[]> {
  const leader = await cluster.leader();
  const others = cluster.workers.filter(({ id }) => id !== leader.id);
  return [leader, ...others].map(({ redis }) => portOf(redis));
}

test('redis-benchmark runs to its end without an error on the leader', {
  skip: missing('redis-benchmark'),
}, async (context) => {
  await onCluster(async (cluster) => {
    const [leader = ''] = await redisPorts(cluster);
    const load = ['-t', 'set,get,incr', '-n', '20000', '-c', '50', '-P', '16', '-q'];
    const { code, stdout, stderr } = await runCommand('redis-benchmark', '-p', leader, ...load);
    const results = stdout.split(/[\r\n]+/).filter((line) => line.includes('requests per second'));
    for (const line of results) context.diagnostic(line.trim());
    assert.equal(code, 0, stderr);
    assert.deepEqual(
      results.map((line) => line.slice(0, line.indexOf(':'))),
      ['SET', 'GET', 'INCR'],
    );
    assert.doesNotMatch(stdout + stderr, /error|warning/i);
  });
});

test('redis-cli reads on each worker what it wrote on the other', {
  skip: missing('redis-cli'),
}, async (context) => {
  await onCluster(async (cluster) => {
    const [leader = '', learner = ''] = await redisPorts(cluster);
    const cli = async (port: string, ...words: string[]): Promise<string> => {
      const { code, stdout, stderr } = await runCommand('redis-cli', '-p', port, ...words);
      assert.equal(code, 0, stderr);
      return stdout.trim();
    };
    assert.equal(await cli(learner, 'set', 'color', 'green'), 'OK');
    assert.equal(await cli(leader, 'get', 'color'), 'green');
    assert.equal(await cli(leader, 'append', 'color', 'ish'), '8');
    assert.equal(await cli(learner, 'get', 'color'), 'greenish');
    await context.test('INCR of a text fails with the error of Redis', async () => {
      assert.match(await cli(leader, 'incr', 'color'), /^ERR value is not an integer or out of range/);
    });
    await context.test('INFO reports the role master on every worker', async () => {
      assert.match(await cli(leader, 'info', 'replication'), /role:master/);
      assert.match(await cli(learner, 'info', 'replication'), /role:master[\s\S]*scriptorium_role:learner/);
    });
    await context.test('`upgrade-code` refuses to replace the key-value store', async () => {
      const upgradeCode = ['upgrade-code', '--cluster', cluster.clusterFile, '--machine', import.meta.filename];
      await assertRefused(upgradeCode, { exit: 2, code: 'BAD_OPTION', reason: /cannot be replaced/ });
    });
  });
});

test('ioredis works with its default options, except for commands that need the Redis engine', async () => {
  await onCluster(async (cluster) => {
    for (const port of await redisPorts(cluster)) {
      const redis = new Redis({ port: Number(port), host: '127.0.0.1' });
      try {
        assert.equal(await redis.set('mykey', 'value'), 'OK');
        assert.equal(await redis.get('mykey'), 'value');
        await assert.rejects(redis.set('mykey', 'hello', 'EX', 10), /--engine/);
        const transaction = await redis.multi().set('foo', 'bar').get('foo').exec();
        assert.deepEqual(transaction, [
          [null, 'OK'],
          [null, 'bar'],
        ]);
        assert.equal(await redis.del('mykey', 'foo'), 2);
      } finally {
        redis.disconnect();
      }
    }
  });
});
