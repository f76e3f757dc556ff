/** Under random writes of which many expire, equal servers are never taken for different. */

import assert from 'node:assert/strict';
import { randomInt } from 'node:crypto';
import { test } from 'node:test';
import { pause } from '../../../src/base/clock.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { operate } from '../../cli/program.ts';
import { withCluster } from '../../harness/cluster.ts';
import { RedisClient } from '../../harness/redis-client.ts';
import { NEEDS_REDIS, roles, serverOf, withEngine } from './servers.ts';

/** `#` becomes a small number, `%` a larger one, and `~` a time to live. Servers refuse the commands that they do not know. */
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

function randomCommand(): string[] {
  const choices = randomInt(100) === 0 ? EXPIRING : COMMANDS;
  return choices[randomInt(choices.length)]!.replaceAll('#', () => `${randomInt(3)}`)
    .replaceAll('%', () => `${randomInt(600)}`)
    .replaceAll('~', () => `${1 + randomInt([20, 2000, 20_000][randomInt(3)]!)}`)
    .split(' ');
}

test('no false alarm under load, and no checks without writes', NEEDS_REDIS, () =>
  withCluster(withEngine({ scribes: 1, workerFlags: ['--election-timeout-millis', '5000'] }), async (cluster) => {
    const { leader, follower } = await roles(cluster);
    const comparisons = async (): Promise<number> => {
      const metrics = await (await fetch(`http://${leader.admin}/metrics`)).text();
      return Number(/^scriptorium_worker_engine_comparisons_total\S* (\d+)/m.exec(metrics)![1]);
    };
    const compared = async (times: number): Promise<void> => {
      for (let left = times; left > 0; left--) {
        const before = await comparisons();
        await until('a comparison', async () => (await comparisons()) > before || undefined);
      }
    };
    const client = await RedisClient.connect(leader.redis);
    await client.call('XGROUP', 'CREATE', 'jobs', 'all', '0', 'MKSTREAM');
    await client.call('XGROUP', 'CREATECONSUMER', 'jobs', 'all', 'ann');
    let isOver = false;
    const load = (async () => {
      while (!isOver)
        await Promise.all([pause(10), ...Array.from({ length: 30 }, () => client.call(...randomCommand()))]);
    })();
    load.catch(() => {}); // reported below
    await compared(2);
    const server = serverOf(cluster, follower.id)!;
    process.kill(server, 'SIGSTOP'); // it verifies late
    await compared(1).finally(() => process.kill(server, 'SIGCONT'));
    await compared(1);
    await operate(cluster, 'snapshot', 'take');
    await cluster.process(follower.id).killHard();
    await cluster.startWorker(follower.id);
    await compared(2);
    isOver = true;
    await load;
    assert.doesNotMatch(cluster.output(), /differs from|cannot be compared|periodic check failed/);

    await client.call('FLUSHALL');
    let quiet = { index: -1, since: 0 };
    await until('a log that has not grown for three polls', async () => {
      const index = (await cluster.workerStatus(leader.id))!.commitIndex;
      if (index !== quiet.index) quiet = { index, since: Date.now() };
      return Date.now() - quiet.since > 3000 || undefined;
    });
  }),
);
