/** Real servers tell the judge enough to say when the next one may be stopped, and a scribe knows when it counts. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { freePorts } from '../../../src/net/free-ports.ts';
import { ScribeNode } from '../../../src/node/scribe/node.ts';
import { createCluster, formatScribe } from '../../../src/ops/operator/files/cluster-file.ts';
import { healthOf, judge } from '../../../src/ops/operator/health/judge.ts';
import { ClusterWatch } from '../../../src/ops/operator/monitor/cluster-status.ts';
import { WorkerNode } from '../../../src/start-worker.ts';
import { scratchDirectory } from '../../../src/tools/cluster/scratch.ts';
import { until } from '../../../src/tools/cluster/until.ts';

const host = '127.0.0.1';
const IDS = ['a', 'b', 'c'];
const machine = { module: new URL('../../node/machine/machines/recorder.js', import.meta.url), options: '#' };

test('a rolling restart waits for a scribe and for a worker that are not back', async (context) => {
  const scratch = scratchDirectory();
  const running: (ScribeNode | WorkerNode)[] = [];
  context.after(async () => {
    for (const node of running.reverse()) await node.stop();
    scratch.remove();
  });
  const ports = await freePorts(5);
  const scribes = ports.slice(0, 3).map((port) => `${host}:${port}`);
  const cluster = createCluster(IDS.map((scribeId, at) => ({ scribeId, address: scribes[at]! })));
  const kept = <T extends ScribeNode | WorkerNode>(node: T): T => {
    running.push(node);
    return node;
  };
  const startScribe = (at: number) =>
    ScribeNode.start({ directory: join(scratch.path, IDS[at]!), host, port: ports[at]!, allowBuffered: true }).then(
      kept,
    );
  const startWorker = (number: number) =>
    WorkerNode.start({
      workerId: `w${number}`,
      clusterId: cluster.clusterId,
      scribes,
      host,
      port: ports[2 + number]!,
      machine,
    }).then(kept);
  const findings = async () => judge({ cluster: await new ClusterWatch().poll({ scribes, workers: [] }) });
  const untilFound = (wanted: string) =>
    until(wanted, async () => (await findings()).some(({ code }) => code === wanted) || undefined);
  const untilHealthy = () => until('health', async () => healthOf(await findings()) !== 'bad' || undefined);

  for (const id of IDS)
    await formatScribe(cluster, id, join(scratch.path, id), { allowBuffered: true, segmentBytes: 16 << 20 });
  const [first] = await Promise.all([startScribe(0), startScribe(1), startScribe(2)]);
  assert.equal(first.status().notReady, 'it hears from no leader');
  const worker = await startWorker(1);
  await untilHealthy();

  await first.stop();
  const { index } = await worker.propose(Buffer.from('missed'), { deadlineMillis: 600_000 });
  assert.equal(healthOf(await findings()), 'bad');
  const again = await startScribe(0);
  await until('the scribe to be ready', () => again.status().notReady === null || undefined);
  assert.ok(again.status().durableIndex >= index);

  const second = await startWorker(2);
  await until('the workers to be linked', () => worker.status().workers.length === 1 || undefined);
  await untilHealthy();
  await second.stop();
  await untilFound('last-worker');
  await startWorker(2);
  await untilHealthy();
});
