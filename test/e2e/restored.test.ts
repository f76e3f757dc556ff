/** Starts scribes on old copies of their directories, and tests that the cluster detects the lost entries. */

import assert from 'node:assert/strict';
import { cpSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import type { RecoveryPlan } from '../../src/ops/operator/offline/unsafe-recovery.ts';
import { SMALL_SEGMENTS } from '../../src/tools/cluster/cluster.ts';
import { scriptorium } from '../../src/tools/cluster/command.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { succeed } from '../cli/program.ts';
import { withCluster } from '../harness/cluster.ts';
import { RedisClient } from '../harness/redis-client.ts';
import { connect } from './certificate-steps.ts';
import { INCREMENT } from './writers.ts';

const VALUES = 20;

test('S40 R31: the cluster halts when one scribe has committed entries that a rolled-back majority has lost', () =>
  withCluster({ workers: 1 }, async (cluster) => {
    const worker = cluster.workers[0]!;
    const restored = cluster.scribes.slice(0, 2);
    const stopAll = () => Promise.all(['w1', 'a', 'b', 'c'].map((id) => cluster.process(id).stop()));
    await stopAll();
    for (const { directory } of restored) cpSync(directory, `${directory}.old`, { recursive: true });
    await cluster.startAll();
    await cluster.leader();
    const redis = await RedisClient.connect(worker.redis);
    for (let key = 0; key < VALUES; key += 1) assert.equal(await redis.call('SET', `key:${key}`, `${key}`), 'OK');
    redis.close();
    const known = await until('the third scribe to know that all is committed', async () => {
      const status = await cluster.scribeStatus('c');
      return status !== undefined && status.commitIndex > VALUES ? status.commitIndex : undefined;
    });
    await stopAll();
    for (const { directory } of restored) {
      rmSync(directory, { recursive: true });
      cpSync(`${directory}.old`, directory, { recursive: true });
    }
    await Promise.all(restored.map(({ id }) => cluster.startScribe(id)));
    await cluster.startWorker('w1');
    await cluster.leader();
    await cluster.startScribe('c');
    const missing = await until(
      'the leader to be told',
      async () => (await cluster.workerStatus('w1'))?.missing ?? undefined,
    );
    assert.equal(missing.knownBy, 'c');
    assert.ok(missing.index >= known, `${missing.index} of ${known}`);
    const again = await RedisClient.connect(worker.redis);
    assert.match(String(await again.call('SET', 'key:new', 'value')), /CLUSTERDOWN.*c knows that entry/);
    again.close();
    await stopAll();

    const shown = await succeed(
      'unsafe-recover',
      '--json',
      ...cluster.scribes.flatMap(({ directory }) => ['--from', directory]),
    );
    assert.equal((JSON.parse(shown) as RecoveryPlan).chosen.identity.scribeId, 'c');
  }));

// A scribe starts on an old copy of its directory (S40). The operator must learn of it without reading logs.

const OPTIONS = {
  workers: 1,
  format: SMALL_SEGMENTS,
  // Only the leader that received the acknowledgements knows that the entries are lost, so it must stay the leader.
  workerFlags: ['--election-timeout-millis', '3000'],
};

test('S40: status and check name a scribe on an old copy of its disk, until it is replaced', () =>
  withCluster(OPTIONS, async (cluster) => {
    await using client = await connect(cluster);
    const ask = (command: string) => scriptorium(command, '--cluster', cluster.clusterFile);
    const onLeader = async () => (await cluster.workerStatus('w1'))?.scribes.find(({ scribeId }) => scribeId === 'c');
    const directory = join(cluster.directory, 'c');
    await client.propose(INCREMENT);
    await cluster.process('c').killHard();
    cpSync(directory, `${directory}.old`, { recursive: true });
    await cluster.startScribe('c');
    const { index } = await client.propose(INCREMENT);
    await until('c to acknowledge', async () => ((await onLeader())?.durableIndex ?? 0) >= index || undefined);
    assert.doesNotMatch((await ask('status')).stdout, /fenced/);

    await cluster.process('c').killHard();
    rmSync(directory, { recursive: true });
    renameSync(`${directory}.old`, directory);
    await cluster.startScribe('c');
    await until('c to be fenced', async () => (await onLeader())?.isFenced || undefined);
    const [status, check] = await Promise.all([ask('status'), ask('check')]);
    assert.match(status.stdout, /^c +\S+ +fenced/m);
    assert.match(status.stdout, /^bad: fenced-scribe: scribe c: its disk has lost entries.*members replace/m);
    assert.match(check.stdout, /scribe c.*its disk has lost entries/);
    assert.equal(check.code, 5);

    await cluster.replaceDisk('c');
    assert.doesNotMatch((await ask('status')).stdout, /fenced/);
  }));
