/** Workers whose links to the scribes are cut, slow or long. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { encodeCommand, encodeQuery } from '../../src/apps/kv/format.ts';
import { Client } from '../../src/node/client/client.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { checkHistory } from '../../src/tools/stress/linearizability/check.ts';
import { Load } from '../../src/tools/stress/load.ts';
import { Random } from '../../src/tools/stress/random.ts';
import { ClientAccess } from '../../src/tools/stress/store-access.ts';
import { operate } from '../cli/program.ts';
import { withCluster } from '../harness/cluster.ts';
import { RedisAccess } from './redis-access.ts';
import { ending } from './refusals.ts';

// A leader that the network cuts off from the scribes, while clients reach it as before: it acknowledges nothing, reads
// nothing that is not current, and says so in time; whoever knows of other workers goes on with them.

const SEED = 20_261_127;
const WRITES_BETWEEN = 100;
const words = (...all: readonly string[]): Uint8Array[] => all.map((word) => Buffer.from(word));

test('P06 P09: clients of a leader that is cut off hear the truth in time, and go to the next one if they can', (context) =>
  withCluster({ workers: 2, relayed: true }, async (cluster) => {
    const { id, address, redis } = await cluster.leader();
    const other = cluster.workers.find((worker) => worker.id !== id)!;
    await using bound = await Client.connect({ workers: [address], discover: false });
    const write = (key: string, deadlineMillis: number) =>
      ending(bound.propose(encodeCommand(words('SET', key, 'value')), { deadlineMillis }));
    const read = (deadlineMillis: number) =>
      ending(bound.read(encodeQuery([words('GET', 'before')]), { deadlineMillis }));
    using load = new Load(
      [
        new ClientAccess([address]),
        new RedisAccess([redis], 0),
        new ClientAccess([address, other.address]),
        new ClientAccess([other.address]),
        new RedisAccess([other.redis], 0),
      ],
      new Random(SEED),
    );
    load.start();
    await load.moreWrites(WRITES_BETWEEN);
    assert.equal(await write('before', 20_000), 'done');
    assert.equal(await read(20_000), 'done');

    cluster.cutOff(id);
    const early = await Promise.all([read(1_000), ...[0, 1, 2, 3].map((key) => write(`early:${key}`, 1_000))]);
    assert.ok(!early.includes('done'), 'what it cannot ask a quorum about, it does not answer');
    // Whoever has the other worker's address goes on without the old leader.
    assert.equal((await cluster.leader([id])).id, other.id);
    load.nextGeneration();
    await load.moreWrites(WRITES_BETWEEN);
    // What is under way when its time is over is unknown even then; but no call stays there.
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
    load.nextGeneration();
    await load.moreWrites(WRITES_BETWEEN);
    const { verdict, report } = checkHistory(await load.finish());
    context.diagnostic(JSON.stringify({ ...load.counts, errors: [...load.errors] }));
    assert.equal(verdict, 'valid', report);
    await operate(cluster, 'verify');
  }));

// Workers that reach the scribes over a link that is slow, or long, but sound: nobody is taken for dead on it.

const MEBIBYTE = 1024 * 1024;

test('N19 P07: the heartbeats of a leader are not missed behind its large appends', () =>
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

    // Workers that begin anew read all of it from the scribes, over the same links.
    for (const { id } of cluster.workers) await cluster.process(id).killHard();
    for (const { id } of cluster.workers) await cluster.startWorker(id);
    await write(0);
  }));
