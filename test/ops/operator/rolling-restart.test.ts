/** Tests with real servers that the health checker shows when a rolling restart may stop the next server. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkHealth, healthOf } from '../../../src/ops/operator/health/checker.ts';
import { ClusterWatch } from '../../../src/ops/operator/monitor/cluster-status.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { startRig } from '../../harness/cluster.ts';

const machine = {
  module: new URL('../../node/machine/machines/recorder.js', import.meta.url),
  settings: { prefix: '#' },
};

test('a cluster is unhealthy until a stopped scribe or worker is back', async (context) => {
  const rig = await startRig(context, { scribes: 3 });
  const { scribes } = rig.contacts;
  const alarms = async () => checkHealth({ cluster: await new ClusterWatch().poll({ scribes, workers: [] }) });
  const untilFound = (wanted: string) =>
    until(wanted, async () => (await alarms()).some(({ code }) => code === wanted) || undefined);
  const untilHealthy = () => until('health', async () => healthOf(await alarms()) !== 'bad' || undefined);

  const first = rig.scribes[0]!;
  assert.equal(first.status().notReady, 'this scribe hears from no leader');
  const worker = await rig.startWorker('w1', { machine });
  await untilHealthy();

  await first.stop();
  const { index } = await worker.propose(Buffer.from('missed'), { deadlineMillis: 600_000 });
  assert.equal(healthOf(await alarms()), 'bad');
  const again = await rig.startScribe(0);
  await until('the scribe to be ready', () => again.status().notReady === null || undefined);
  assert.ok(again.status().durableIndex >= index);

  const second = await rig.startWorker('w2', { machine });
  await until('the workers to be linked', () => worker.status().workers.length === 1 || undefined);
  await untilHealthy();
  await second.stop();
  await untilFound('last-worker');
  await rig.startWorker('w2', { machine });
  await untilHealthy();
});
