/** An entry of the log that ends every Redis server which is fed with it. */

import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { until } from '../../../src/tools/cluster/until.ts';
import { operate } from '../../cli/program.ts';
import { withCluster } from '../../harness/cluster.ts';
import { RedisClient } from '../../harness/redis-client.ts';
import { NEEDS_REDIS, REDIS_SERVER, SOURCES, serverOf } from './servers.ts';

/** Only the leader's server learns that the string is gone, so no other one can execute the `RPUSH`. */
const HALF_HIDDEN = `redis.set_repl(redis.REPL_NONE) redis.call('DEL', 'name')
redis.set_repl(redis.REPL_ALL) return redis.call('RPUSH', 'name', 'ann')`;

test(
  'M06: the worker stops before such an entry, and goes on in the right database when it is skipped',
  NEEDS_REDIS,
  () => {
    const engine = ['--engine', REDIS_SERVER, '--engine-config', join(SOURCES, 'strict.conf')];
    return withCluster({ workers: 1, workerFlags: engine }, async (cluster) => {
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
