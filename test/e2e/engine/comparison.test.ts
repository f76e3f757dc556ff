/** Servers that differ from the leader's are found and repaired, and equal ones are left alone. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { redisIn } from '../../../src/apps/redis/status.ts';
import type { Cluster } from '../../../src/tools/cluster/cluster.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { withCluster } from '../../harness/cluster.ts';
import { RedisClient } from '../../harness/redis-client.ts';
import { askOwnServer, NEEDS_REDIS, roles, sameState, withEngine } from './servers.ts';

const DIFFERS = /Redis server differs from the leader's/;
const OPTIONS = withEngine({ scribes: 1, workers: 3, workerFlags: ['--election-timeout-millis', '1000'] });

const hide = (client: RedisClient, script: string): Promise<unknown> =>
  client.call('EVAL', `redis.set_repl(redis.REPL_NONE) ${script}`, '0');

const differenceOf = (cluster: Cluster, id: string) =>
  until(
    `a difference on ${id}`,
    async () => redisIn(await cluster.workerStatus(id))?.contents?.difference ?? undefined,
  );

test('a server that differs is repaired from the leader, and does not lead meanwhile', NEEDS_REDIS, (context) =>
  withCluster(OPTIONS, async (cluster) => {
    const { leader, follower } = await roles(cluster);
    const client = await RedisClient.connect(leader.redis);
    await client.call('SET', 'colour', 'green');

    await context.test('a write that is not replicated', async () => {
      await hide(client, "redis.call('SET', 'colour', 'red')");
      assert.equal((await differenceOf(cluster, follower.id)).what, 'a key in database 0');
      assert.match(cluster.process(follower.id).output, DIFFERS);
      await sameState(cluster);
      assert.match(cluster.process(follower.id).output, /the key .{1,2}colour/);
      assert.equal(await askOwnServer(cluster, follower.id, 'get', 'colour'), 'red');
    });

    await context.test('a write to a follower, whose turn to lead comes before it is repaired', async () => {
      const right = cluster.workers.find(({ id }) => id !== leader.id && id !== follower.id)!;
      await askOwnServer(cluster, follower.id, 'config', 'set', 'replica-read-only', 'no');
      await askOwnServer(cluster, follower.id, 'set', 'colour', 'black');
      await differenceOf(cluster, follower.id);
      cluster.process(right.id).kill('SIGSTOP');
      await cluster.process(leader.id).killHard();
      // The leader may have stored its snapshot just before. Then the server is repaired already when it comes to lead.
      await until('the lead', async () => (await cluster.workerStatus(follower.id))?.role === 'leader' || undefined);
      cluster.process(right.id).kill('SIGCONT');
      assert.equal(await (await RedisClient.connect(follower.redis)).call('GET', 'colour'), 'red');
      await sameState(cluster);
    });
  }),
);
