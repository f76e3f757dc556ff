/** A scribe starts on an old copy of its directory (S40). The operator must learn of it without reading logs. */

import assert from 'node:assert/strict';
import { cpSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { scriptorium } from '../../src/tools/cluster/command.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { replaceDisk } from '../../src/tools/stress/damage.ts';
import { withCluster } from '../harness/cluster.ts';
import { connect } from './certificate-steps.ts';
import { INCREMENT } from './writers.ts';

const OPTIONS = {
  workers: 1,
  initFlags: ['--segment-mebibytes', '16'],
  // Only the leader that was told of the entries knows that they are lost, so it must go on leading.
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

    await replaceDisk(cluster, 'c');
    assert.doesNotMatch((await ask('status')).stdout, /fenced/);
  }));
