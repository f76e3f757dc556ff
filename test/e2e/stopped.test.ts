/** Tests live servers that do not answer in time: frozen, stalled, crash-looping, cut off or on a slow link. */

import assert from 'node:assert/strict';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { encodeCommand, encodeQuery } from '../../src/apps/kv/format.ts';
import { freePorts } from '../../src/net/free-ports.ts';
import { Client } from '../../src/node/client/client.ts';
import type { Cluster } from '../../src/tools/cluster/cluster.ts';
import type { LocalWorker } from '../../src/tools/cluster/local-cluster.ts';
import { ServerProcess } from '../../src/tools/cluster/server-process.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { checkHistory } from '../../src/tools/stress/linearizability/check.ts';
import { Random } from '../../src/tools/stress/random.ts';
import { ClientAccess } from '../../src/tools/stress/store-access.ts';
import { startCluster, withCluster } from '../harness/cluster.ts';
import { RedisClient } from '../harness/redis-client.ts';
import { budget } from '../harness/tier.ts';
import { verifyLogs } from './operations.ts';
import { RedisAccess } from './redis-access.ts';
import { ending } from './refusals.ts';
import { sharedCluster } from './shared-cluster.ts';
import { PacedLoad, WRITES_BETWEEN } from './survive.ts';

const SEED = 20_261_126;
const PRELOAD = join(import.meta.dirname, 'stall-preload.js');

const addressesOf = (cluster: Cluster): string[] => cluster.workers.map(({ address }) => address);
const words = (...all: readonly string[]): Uint8Array[] => all.map((word) => Buffer.from(word));
const set = (key: string): Uint8Array => encodeCommand(words('SET', key, 'value'));

async function termOf(cluster: Cluster, id: string): Promise<number> {
  return await until(`the term of ${id}`, async () => (await cluster.workerStatus(id))?.term);
}

const write = (client: Client, key: string, deadlineMillis: number): Promise<string> =>
  ending(client.propose(set(key), { deadlineMillis }));

describe('a cluster whose leader cannot commit', () => {
  const onCluster = sharedCluster({ workers: 2, relayed: true, workerNodeFlags: ['--import', PRELOAD] });

  test('P35: a leader whose event loop is blocked for two seconds causes at most one election, and loses no write', (context) =>
    onCluster(async (cluster) => {
      using load = new PacedLoad(
        [0, 1, 2, 3].map(() => new ClientAccess(addressesOf(cluster))),
        new Random(SEED),
      );
      load.start();
      await load.moreWrites(2 * WRITES_BETWEEN);
      const { id } = await cluster.leader();
      const other = cluster.workers.find((worker) => worker.id !== id)!;
      const term = await termOf(cluster, id);
      cluster.process(id).kill('SIGUSR2');
      await load.moreWrites(2 * WRITES_BETWEEN);
      // Right after the stall, the old leader may answer before it has heard of the new term.
      const behind = await until('the old leader to follow', async () => {
        const status = await cluster.workerStatus(id);
        return status?.leader != null && status.term === (await termOf(cluster, other.id)) ? status : undefined;
      });
      load.nextKeySet();
      await load.moreWrites(2 * WRITES_BETWEEN);
      assert.ok(behind.term <= term + 1, `term ${term} before, ${behind.term} after`);
      assert.equal(await termOf(cluster, other.id), behind.term);
      const { verdict, report } = checkHistory(await load.finish());
      assert.equal(verdict, 'valid', report);
      context.diagnostic(`term ${term} before, ${behind.term} after`);
    }));

  // The network cuts a leader off from the scribes, while clients still reach it. That leader must acknowledge no write
  // and answer no read. Clients that know another worker must continue there.
  test('P06 P09: a leader that is cut off from the scribes answers nothing, and its clients move to the next leader', () =>
    onCluster(async (cluster) => {
      const { id, address, redis } = await cluster.leader();
      const other = cluster.workers.find((worker) => worker.id !== id)!;
      await using bound = await Client.connect({ workers: [address], discover: false });
      const write = (key: string, deadlineMillis: number) =>
        ending(bound.propose(encodeCommand(words('SET', key, 'value')), { deadlineMillis }));
      const read = (deadlineMillis: number) =>
        ending(bound.read(encodeQuery([words('GET', 'before')]), { deadlineMillis }));
      using load = new PacedLoad(
        [
          new ClientAccess([address]),
          new RedisAccess([redis], 0),
          new ClientAccess([address, other.address]),
          new ClientAccess([other.address]),
          new RedisAccess([other.redis], 0),
        ],
        new Random(SEED),
        { prefix: 'cut:' },
      );
      load.start();
      await load.moreWrites(WRITES_BETWEEN);
      assert.equal(await write('before', 20_000), 'done');
      assert.equal(await read(20_000), 'done');

      cluster.cutOff(id);
      const early = await Promise.all([read(1_000), ...[0, 1, 2, 3].map((key) => write(`early:${key}`, 1_000))]);
      assert.ok(!early.includes('done'), 'what it cannot ask a quorum about, it does not answer');
      // Clients that have the other worker's address continue without the old leader.
      assert.equal((await cluster.leader([id])).id, other.id);
      load.nextKeySet();
      await load.moreWrites(WRITES_BETWEEN);
      // A call that is in flight at its deadline is still unknown. Eventually, all calls must be refused outright.
      await until('the old leader to take in nothing more', async () => {
        const late = await Promise.all([read(200), write('late', 200)]);
        assert.ok(!late.includes('done'), 'nobody told it who leads');
        return late.includes('unknown') ? undefined : true;
      });
      assert.notEqual((await cluster.workerStatus(id))?.role, 'leader');

      cluster.heal();
      await until('the old leader to follow the new one', async () =>
        (await cluster.workerStatus(id))?.leader?.workerId === other.id ? true : undefined,
      );
      assert.equal(await write('after', 20_000), 'done', 'it names who leads');
      load.nextKeySet();
      await load.moreWrites(WRITES_BETWEEN);
      const { verdict, report } = checkHistory(await load.finish());
      assert.equal(verdict, 'valid', report);
      await verifyLogs(cluster);
    }));

  test('P19: no write is acknowledged while two of three scribes are frozen, and each error has the right outcome', () =>
    onCluster(async (cluster) => {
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
});

// Servers other than the leader freeze, crash repeatedly or run twice. The leader must keep its term, writes must
// succeed, and a returning server must catch up. The tests share one cluster, and each leaves it healthy.

/** More than the 32 MiB that a leader keeps for lagging followers, plus the 8 MiB in flight to each. */
const LARGE_WRITES = 60;
const LARGE_BYTES = 1_000_000;
const CRASHES = budget(2, 5);

describe('a cluster with a healthy leader and faulty followers', () => {
  let cluster: Cluster;
  let client: Client;
  let leader: LocalWorker;
  let learner: LocalWorker;
  let term: number;

  before(async () => {
    cluster = await startCluster({ workers: 2 });
    client = await Client.connect({ workers: cluster.workers.map(({ address }) => address) });
    leader = await cluster.leader();
    learner = cluster.workers.find(({ id }) => id !== leader.id)!;
    term = (await cluster.workerStatus(leader.id))!.term;
  });
  after(async () => {
    await client.close();
    await cluster.end();
  });

  const set = (key: string, value: string) =>
    client.propose(encodeCommand(['SET', key, value].map((word) => Buffer.from(word))), { deadlineMillis: 20_000 });

  const undisturbed = async (): Promise<void> => {
    const status = await cluster.workerStatus(leader.id);
    assert.deepEqual({ role: status?.role, term: status?.term }, { role: 'leader', term }, cluster.output());
  };

  /** Resolves when the learner and every scribe have what the leader has committed. */
  const allCaughtUp = async (): Promise<void> => {
    const { commitIndex } = (await cluster.workerStatus(leader.id))!;
    await until('the learner to catch up', async () =>
      ((await cluster.workerStatus(learner.id))?.appliedIndex ?? 0) >= commitIndex ? true : undefined,
    );
    for (const { id } of cluster.scribes)
      await until(`${id} to catch up`, async () =>
        ((await cluster.scribeStatus(id))?.durableIndex ?? 0) >= commitIndex ? true : undefined,
      );
  };

  test('P19 P20: a frozen scribe and learner catch up from the scribes when the leader has dropped their entries', async () => {
    for (const id of ['c', learner.id]) cluster.process(id).kill('SIGSTOP');
    const large = (key: number) => set(`large:${key}`, `${key}`.padEnd(LARGE_BYTES));
    for (let write = 0; write < LARGE_WRITES; write += 4) await Promise.all([0, 1, 2, 3].map(large));
    await undisturbed();
    for (const id of ['c', learner.id]) cluster.process(id).kill('SIGCONT');
    await set('after', 'the pause');
    await allCaughtUp();
    await undisturbed();
    const reader = await RedisClient.connect(learner.redis);
    assert.equal(await reader.call('GET', 'after'), 'the pause');
    assert.equal(await reader.call('GET', 'large:3'), '3'.padEnd(LARGE_BYTES));
    reader.close();
  });

  test("P14: a second worker with the leader's id is reported, and does not disturb the leader", async () => {
    const same = ['--id', leader.id, '--listen', `127.0.0.1:${(await freePorts(1))[0]}`];
    const duplicate = await ServerProcess.start([
      'worker',
      '--cluster',
      cluster.clusterFile,
      ...same,
      ...(cluster.options.flags ?? []),
    ]);
    for (const process of [duplicate, cluster.process(leader.id), cluster.process('a')])
      await until('a word of two workers under one id', () =>
        /two workers run under one id/.test(process.output) ? true : undefined,
      );
    await set('with', 'a twin');
    await undisturbed();
    await duplicate.killHard();
    await set('after', 'a twin');
    await undisturbed();
  });

  test('P22: a scribe and a learner that crash repeatedly cause no election and no failed write', async () => {
    const crashes = async (id: string, start: () => Promise<void>, takesPart: () => Promise<boolean>) => {
      for (let crash = 0; crash < CRASHES; crash += 1) {
        await until(`${id} to take part`, async () => ((await takesPart()) ? true : undefined));
        await cluster.process(id).killHard();
        await set(`crash ${crash} of`, id);
        await start();
      }
    };
    const follows = async () => (await cluster.workerStatus(learner.id))?.leader?.workerId === leader.id;
    await Promise.all([
      crashes(
        'b',
        () => cluster.startScribe('b'),
        async () => (await cluster.scribeStatus('b'))?.leader != null,
      ),
      crashes(learner.id, () => cluster.startWorker(learner.id), follows),
    ]);
    await allCaughtUp();
    await undisturbed();
  });
});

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
