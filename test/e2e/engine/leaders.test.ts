/** What a leader's Redis server may tell its clients when it loses the scribes, and what becomes of it then. */

import assert from 'node:assert/strict';
import { readdirSync } from 'node:fs';
import { test } from 'node:test';
import { until } from '../../../src/tools/cluster/until.ts';
import { withCluster } from '../../harness/cluster.ts';
import { RedisClient } from '../../harness/redis-client.ts';
import { askOwnServer, NEEDS_REDIS, roles, sameState, serverOf, withEngine } from './servers.ts';

const CLOSED = /closed|ECONNRESET/;

/** A client whose connection has reached the server. */
async function connected(address: string): Promise<RedisClient> {
  const client = await RedisClient.connect(address);
  assert.equal(await client.call('PING'), 'PONG');
  return client;
}

test('leaders with Redis servers', NEEDS_REDIS, (context) => {
  const workerFlags = ['--election-timeout-millis', '1000', '--engine-timeout-millis', '1500'];
  return withCluster(withEngine({ relayed: true, workerFlags }), async (cluster) => {
    const executed = (id: string, key: string, value: string): Promise<true> =>
      until(`${key} on ${id}`, async () =>
        (await askOwnServer(cluster, id, 'get', key)) === value ? true : undefined,
      );

    await context.test('R11: nobody hears of a write that is not committed, and its server is replaced', async () => {
      const { leader, follower } = await roles(cluster);
      const [writer, reader, blocked] = await Promise.all(
        [leader, leader, leader].map(({ redis }) => connected(redis)),
      );
      const server = serverOf(cluster, leader.id);
      await writer!.call('SET', 'colour', 'green');
      const unanswered = [assert.rejects(blocked!.call('BLPOP', 'jobs', '0'), CLOSED)];
      // Other workers are not cut off, and one that had the entry would commit it. So it does not get it.
      await cluster.process(follower.id).killHard();
      cluster.cutOff(leader.id);
      unanswered.push(assert.rejects(writer!.call('RPUSH', 'jobs', 'one'), CLOSED));
      unanswered.push(assert.rejects(writer!.call('SET', 'colour', 'red'), CLOSED));
      await executed(leader.id, 'colour', 'red');
      unanswered.push(assert.rejects(reader!.call('GET', 'colour'), CLOSED));
      await Promise.all(unanswered);
      await cluster.startWorker(follower.id);
      await cluster.leader([leader.id]);
      cluster.heal();
      await executed(leader.id, 'colour', 'green');
      assert.notEqual(serverOf(cluster, leader.id), server);
      assert.equal(await (await connected(leader.redis)).call('GET', 'colour'), 'green');
    });

    await context.test(
      'R19: a leader that was replaced answers no read; its server is fed again as it is',
      async () => {
        const { leader, follower } = await roles(cluster);
        const reader = await connected(leader.redis);
        const server = serverOf(cluster, leader.id);
        cluster.process(leader.id).kill('SIGSTOP');
        cluster.cutOff(leader.id);
        await cluster.leader([leader.id]);
        assert.equal(await (await connected(follower.redis)).call('SET', 'colour', 'blue'), 'OK');
        const unanswered = assert.rejects(reader.call('GET', 'colour'), CLOSED);
        cluster.process(leader.id).kill('SIGCONT');
        await unanswered;
        cluster.heal();
        await executed(leader.id, 'colour', 'blue');
        assert.equal(serverOf(cluster, leader.id), server);
      },
    );

    await context.test('R8: a leader that finds the scribes again goes on with its server', async () => {
      const { leader, follower } = await roles(cluster);
      const writer = await connected(leader.redis);
      const server = serverOf(cluster, leader.id);
      await cluster.process(follower.id).killHard();
      cluster.cutOff(leader.id);
      await assert.rejects(writer.call('SET', 'colour', 'white'), CLOSED);
      cluster.heal();
      await cluster.leader();
      assert.equal(await (await connected(leader.redis)).call('GET', 'colour'), 'white');
      assert.equal(serverOf(cluster, leader.id), server);
      await cluster.startWorker(follower.id);
      await sameState(cluster);
    });

    await context.test('M03: a script that has written and never ends is undone with its server', async () => {
      const { follower } = await roles(cluster);
      const script = "redis.call('SET', 'colour', 'black') while true do end";
      await assert.rejects((await connected(follower.redis)).call('EVAL', script, '0'), CLOSED);
      await sameState(cluster);
      assert.equal(await (await connected(follower.redis)).call('GET', 'colour'), 'white');
    });

    await context.test('a worker that leads and cannot serve yet keeps its clients, and passes none back', async () => {
      const { leader, follower } = await roles(cluster);
      await connected(follower.redis);
      const descriptors = (): number => readdirSync(`/proc/${cluster.process(follower.id).pid}/fd`).length;
      const before = descriptors();
      process.kill(serverOf(cluster, follower.id)!, 'SIGSTOP');
      cluster.process(leader.id).kill('SIGSTOP');
      await until('another leader', async () =>
        (await cluster.workerStatus(follower.id))?.role === 'leader' ? true : undefined,
      );
      cluster.process(leader.id).kill('SIGCONT');
      let max = 0;
      let isAnswered = false;
      const asked = connected(follower.redis)
        .catch(() => {})
        .finally(() => (isAnswered = true));
      await until('an answer', () => {
        max = Math.max(max, descriptors());
        return isAnswered ? true : undefined;
      });
      await asked;
      assert.ok(max < before + 50, `${max} descriptors, after ${before}`);
      await sameState(cluster);
    });

    await context.test('P38: a leader that is stopped answers all that it has executed', async () => {
      const { leader, follower } = await roles(cluster);
      const writer = await connected(leader.redis);
      let answered = 0;
      const writing = (async () => {
        for (;;) answered = Number(await writer.call('INCR', 'count'));
      })();
      await until('some writes', () => (answered > 20 ? true : undefined));
      await Promise.all([assert.rejects(writing, CLOSED), cluster.process(leader.id).stop()]);
      assert.equal(await (await connected(follower.redis)).call('GET', 'count'), `${answered}`);
    });
  });
});
