/** Tests that a Redis server which differs from the leader's is detected and rebuilt, and that equal ones are not. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { pause } from '../../../../src/base/clock.ts';
import { lastIndex } from '../../../../src/core/types.ts';
import { readClusterLog } from '../../../../src/net/rpc/log-reader.ts';
import type { Cluster } from '../../../../src/tools/cluster/cluster.ts';
import { until } from '../../../../src/tools/cluster/until.ts';
import { Random } from '../../../../src/tools/stress/random.ts';
import { operate } from '../../../../test/cli/in-process.ts';
import { withCluster } from '../../../../test/harness/cluster.ts';
import { RedisClient } from '../../../../test/harness/redis-client.ts';
import { rotation } from '../../../../test/harness/rotation.ts';
import { askOwnServer, NEEDS_REDIS, roles, sameState, serverOf, withEngine } from './servers.ts';

const DIFFERS = /Redis server differs from the leader's/;
const OPTIONS = withEngine({ scribes: 1, workers: 3, workerFlags: ['--election-timeout-millis', '1000'] });

const hide = (client: RedisClient, script: string): Promise<unknown> =>
  client.call('EVAL', `redis.set_repl(redis.REPL_NONE) ${script}`, '0');

/** Waits until the worker reports that it has rebuilt its engine for `reason`. Resolves with the alarm's message. */
const whyRebuilt = (cluster: Cluster, id: string, reason: RegExp) =>
  until(`${reason} on ${id}`, async () => {
    const alarms = (await cluster.workerStatus(id))?.alarms ?? [];
    return alarms.find(({ code, message }) => code === 'rebuilt-engine' && reason.test(message))?.message;
  });

async function logAtRest(cluster: Cluster, leader: string): Promise<void> {
  let quiet = { index: -1, since: 0 };
  await until('a log that has not grown for three times the pause between passes', async () => {
    const index = (await cluster.workerStatus(leader))!.commitIndex;
    if (index !== quiet.index) quiet = { index, since: Date.now() };
    return Date.now() - quiet.since > 3000 || undefined;
  });
}

test("a Redis server that differs from the leader's is rebuilt", NEEDS_REDIS, (context) =>
  withCluster(OPTIONS, async (cluster) => {
    const { leader, learner } = await roles(cluster);
    const client = await RedisClient.connect(leader.redis);
    await client.call('SET', 'colour', 'green');

    await context.test('a state hash detects a write that was not replicated', async () => {
      await hide(client, "redis.call('SET', 'colour', 'red')");
      assert.match(await whyRebuilt(cluster, learner.id, /state hash/), /entry \d+ in a key in database 0$/);
      assert.match(cluster.process(learner.id).output, DIFFERS);
      await sameState(cluster);
      assert.match(cluster.process(learner.id).output, /the key .{1,2}colour/);
      assert.equal(await askOwnServer(cluster, learner.id, 'get', 'colour'), 'red');
    });

    await context.test("an effect that a learner's server refuses is detected", async () => {
      // The key expires too soon for its digest to be compared, and has another type on the leader.
      await client.call('SET', 'brief', 'text', 'PX', '9000');
      await client.call(
        'EVAL',
        "redis.set_repl(redis.REPL_NONE) redis.call('DEL', 'brief') redis.set_repl(redis.REPL_ALL) redis.call('RPUSH', 'brief', 1) redis.call('PEXPIRE', 'brief', 9000)",
        '0',
      );
      await whyRebuilt(cluster, learner.id, /effects in the log that it has refused/);
      await client.call('DEL', 'brief');
      await sameState(cluster);
    });

    await context.test("a direct write to an idle learner's server is undone before that worker leads", async () => {
      const right = cluster.workers.find(({ id }) => id !== leader.id && id !== learner.id)!;
      await logAtRest(cluster, leader.id);
      await askOwnServer(cluster, learner.id, 'config', 'set', 'replica-read-only', 'no');
      await askOwnServer(cluster, learner.id, 'set', 'colour', 'black');
      await whyRebuilt(cluster, learner.id, /written to outside the log/);
      cluster.process(right.id).kill('SIGSTOP');
      await cluster.process(leader.id).killHard();
      await until('the lead', async () => (await cluster.workerStatus(learner.id))?.role === 'leader' || undefined);
      cluster.process(right.id).kill('SIGCONT');
      assert.equal(await (await RedisClient.connect(learner.redis)).call('GET', 'colour'), 'red');
      await sameState(cluster);
    });
  }),
);

// Under random writes, many of which expire, equal servers must never be reported as different.

/**
 * `#` becomes a small number, `%` a larger one, and `~` a time to live. Servers refuse the commands that they do not
 * know.
 */
const COMMANDS = [
  'SET s% %',
  'SET s% % PX ~',
  'APPEND s% %',
  'GET s%',
  'DEL s%',
  'PFADD p# %',
  'LPUSH l# %',
  'RPOP l#',
  'SADD e# % %',
  'SPOP e#',
  'ZINCRBY z# 0.% %',
  'HSET h# # %',
  'HSET wide f% % f% % f% %',
  'HPEXPIRE h# ~ FIELDS 1 #',
  'HPEXPIRE wide ~ FIELDS 1 f%',
  'HGETALL h#',
  'XADD x# MAXLEN 50 * n %',
  'XGROUP CREATE x# g# 0',
  'XADD jobs * n %',
  'XREADGROUP GROUP all ann COUNT 2 STREAMS jobs >',
  // The leader makes these exact only after they were executed.
  'XREADGROUP GROUP g# c% STREAMS x# 0',
  'SORT e# BY none:* ALPHA STORE sorted#',
  'SELECT #',
];
const EXPIRING = ['l#', 'e#', 'z#', 'h#', 'x#'].map((key) => `PEXPIRE ${key} ~`);

const random = new Random(rotation.seed);

function randomCommand(): string[] {
  const choices = random.chance(0.01) ? EXPIRING : COMMANDS;
  return random
    .pick(choices)
    .replaceAll('#', () => `${random.integer(0, 3)}`)
    .replaceAll('%', () => `${random.integer(0, 600)}`)
    .replaceAll('~', () => `${1 + random.integer(0, random.pick([20, 2000, 20_000]))}`)
    .split(' ');
}

test('equal Redis servers raise no alarm under random writes', NEEDS_REDIS, (context) =>
  withCluster(withEngine({ scribes: 1, workerFlags: ['--election-timeout-millis', '5000'] }), async (cluster) => {
    const { leader, learner } = await roles(cluster);
    const scribes = cluster.scribes.map(({ address }) => address);
    let passCount = 0;
    let readTo = { index: 0, term: 0 };
    /** Each pass ends with one state hash of the last database, which has a single key. */
    const passes = async (): Promise<number> => {
      for await (const batch of readClusterLog({ clusterId: cluster.clusterId }, scribes, readTo)) {
        if (batch.note?.kind === 'engine' && Buffer.from(batch.note.hashes).includes('"database":9')) passCount++;
        readTo = { index: lastIndex(batch), term: batch.term };
      }
      return passCount;
    };
    const compared = async (times: number): Promise<void> => {
      for (let left = times; left > 0; left--) {
        const before = await passes();
        await until('a pass over all keys', async () => (await passes()) > before || undefined);
      }
    };
    const client = await RedisClient.connect(leader.redis);
    await client.call('SET', 'last', '1');
    await client.call('MOVE', 'last', '9');
    await client.call('XGROUP', 'CREATE', 'jobs', 'all', '0', 'MKSTREAM');
    await client.call('XGROUP', 'CREATECONSUMER', 'jobs', 'all', 'ann');
    let isOver = false;
    const load = (async () => {
      while (!isOver)
        await Promise.all([pause(10), ...Array.from({ length: 30 }, () => client.call(...randomCommand()))]);
    })();
    load.catch(() => {}); // reported below
    await compared(2);
    const server = serverOf(cluster, learner.id)!;
    process.kill(server, 'SIGSTOP'); // it verifies late
    await compared(1).finally(() => process.kill(server, 'SIGCONT'));
    await compared(1);
    await operate(cluster, 'snapshot', 'take');
    await cluster.process(learner.id).killHard();
    await cluster.startWorker(learner.id);
    await compared(2);
    isOver = true;
    await load;
    assert.doesNotMatch(cluster.output(), /differs from|outside the log|cannot be compared|failing-job/);

    await context.test('the leader stops logging state hashes when the writes stop', async () => {
      await client.call('FLUSHALL');
      await logAtRest(cluster, leader.id);
    });
  }),
);
