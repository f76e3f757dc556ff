/** Tests `unsafe-recover` on real processes: after the loss of a quorum, a survivor's log becomes a new cluster. */

import assert from 'node:assert/strict';
import { existsSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { Client } from '../../src/node/client/client.ts';
import type { RecoveryPlan } from '../../src/ops/operator/offline/unsafe-recovery.ts';
import { ServerProcess } from '../../src/tools/cluster/server-process.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { operate, runHere, succeedHere } from '../cli/in-process.ts';
import { withCluster } from '../harness/cluster.ts';
import { RedisClient } from '../harness/redis-client.ts';
import { assertRefused } from './refusals.ts';

const VALUES = 20;

test('P31 R26: `unsafe-recover` makes a new cluster from the last of three scribes', (context) =>
  withCluster({ workers: 1 }, async (cluster) => {
    const [a, b] = cluster.scribes;
    const worker = cluster.workers[0]!;
    const redis = await RedisClient.connect(worker.redis);
    for (let key = 0; key < VALUES; key += 1) {
      assert.equal(await redis.call('SET', `key:${key}`, `${key}`), 'OK');
      // The log before is dropped, so the new cluster needs the snapshot too.
      if (key === VALUES / 2) await operate(cluster, 'snapshot', 'take', '--compact');
    }
    const from = ['unsafe-recover', '--from', a!.directory];
    await context.test('a directory whose scribe still runs is refused', async () => {
      await assertRefused(from, { exit: 3, code: 'LOCKED', reason: /open in process/ });
    });
    await Promise.all(['b', 'c'].map((id) => cluster.process(id).killHard()));
    await using client = await Client.connect({ workers: [worker.address] });
    await context.test('the old cluster refuses writes without a quorum', async () => {
      // A write in flight when the scribes died may end as unknown. Later writes must be reported as not executed.
      const refusal = await until('a refusal', async () => {
        const said = String(await redis.call('SET', 'key:0', 'late'));
        return said.includes('UNKNOWN') ? undefined : said;
      });
      assert.match(refusal, /CLUSTERDOWN no quorum: only 1 of 3 scribes can be reached; restart b at .*, c at /);
      redis.close();
      const late = client.propose(new Uint8Array(1), { deadlineMillis: 500 });
      await assert.rejects(late, { code: 'NO_QUORUM', outcome: 'not-executed' });
    });
    await Promise.all(['a', 'w1'].map((id) => cluster.process(id).killHard()));

    await context.test('directories that still make a quorum are refused', async () => {
      const quorum = [...from, '--from', b!.directory];
      await assertRefused(quorum, { exit: 1, code: 'CHANGE_REFUSED', reason: /are a quorum.*start/ });
    });
    await cluster.startScribe('b');
    await context.test('a recovery is refused while another scribe runs', async () => {
      await assertRefused(from, { exit: 1, code: 'CHANGE_REFUSED', reason: /scribe b runs/ });
    });
    await cluster.process('b').killHard();
    for (const id of ['b', 'c']) rmSync(join(cluster.directory, id), { recursive: true });

    const shown = await succeedHere(...from, '--json');
    const plan = JSON.parse(shown) as RecoveryPlan;
    assert.deepEqual(
      plan.lost.map(({ scribeId }) => scribeId),
      ['b', 'c'],
    );
    assert.ok((plan.snapshot?.snapshot.id.index ?? 0) > VALUES / 2);
    const { clusterId } = plan.chosen.identity;
    const into = join(cluster.directory, 'recovered');
    const confirmed = [...from, '--into', into, '--confirm-cluster', clusterId];
    await context.test('nothing is written unless both the cluster and the plan are confirmed', async () => {
      await assertRefused(confirmed, { exit: 2, code: 'BAD_OPTION', reason: /must be given together/ });
      const wrongPlan = [...confirmed, '--confirm-plan', '0'.repeat(12)];
      await assertRefused(wrongPlan, { exit: 2, code: 'BAD_OPTION', reason: /different from what was confirmed/ });
      const wrongCluster = [...from, '--into', into, '--confirm-cluster', '0'.repeat(32)];
      const reason = /belong to cluster/;
      await assertRefused([...wrongCluster, '--confirm-plan', plan.confirmation], {
        exit: 2,
        code: 'BAD_OPTION',
        reason,
      });
      assert.ok(!existsSync(into));
    });

    await succeedHere(...confirmed, '--confirm-plan', plan.confirmation);
    const kept = await runHere(...from, '--json');
    assert.equal((JSON.parse(kept.stdout) as RecoveryPlan).confirmation, plan.confirmation, 'the old log is as it was');
    const file = join(into, 'cluster.json');
    const scribe = await ServerProcess.start([
      'scribe',
      '--dir',
      join(into, 'a'),
      '--listen',
      a!.address,
      '--peers',
      a!.address,
    ]);
    const listening = ['--listen', worker.address, '--resp', worker.redis];
    const server = await ServerProcess.start(['worker', '--peers', a!.address, '--id', 'w1', ...listening]);
    try {
      await until('a leader', async () => {
        const status = await cluster.workerStatus('w1');
        return status?.role === 'leader' && status.appliedIndex >= status.commitIndex ? true : undefined;
      });
      const again = await RedisClient.connect(worker.redis);
      for (let key = 1; key < VALUES; key += 1) assert.equal(await again.call('GET', `key:${key}`), `${key}`);
      assert.equal(await again.call('SET', 'key:new', 'value'), 'OK');
      again.close();
      const status = await runHere('status', '--cluster', file);
      assert.match(status.stdout, new RegExp(`recovered unsafely from cluster ${clusterId}`));
      const { index } = plan.snapshot!.snapshot.id;
      assert.match(status.stdout, new RegExp(`^a .* ok .* \\d+ KiB +${index} +0$`, 'm'), 'its log and its snapshot');
      // The old cluster file gives no access to the new cluster.
      const old = await runHere('status', '--cluster', cluster.clusterFile);
      assert.match(old.stderr, /WRONG_CLUSTER/);
    } finally {
      await Promise.all([scribe.killHard(), server.killHard()]);
    }
  }));
