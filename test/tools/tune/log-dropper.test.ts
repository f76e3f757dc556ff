/** `tune` keeps the disk of its cluster from filling up without taking real snapshots. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { scribeStatus } from '../../../src/net/rpc/status-queries.ts';
import type { WorkerNode } from '../../../src/start-worker.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { keyValueWorkload } from '../../../src/tools/load/workload.ts';
import { LogDropper } from '../../../src/tools/tune/subject.ts';
import { startEmbeddedCluster } from '../bench/embedded-cluster.ts';

test('all scribes drop their whole log again and again, and writes go on', { timeout: 60_000 }, async (context) => {
  const cluster = await startEmbeddedCluster({ snapshotLogBytes: 0 });
  context.after(() => cluster.close());
  const worker = cluster.service as WorkerNode;
  const snapshots = context.mock.method(worker, 'takeSnapshot');
  const log = new LogDropper(worker);
  const command = keyValueWorkload(256);
  for (let round = 0; round < 3; round += 1) {
    const { index } = await worker.propose(command(round));
    await log.drop();
    if (round === 0) continue; // the log before a real snapshot is kept for a while
    for (const { address } of cluster.local!.scribes)
      await until(`${address} to drop its log`, async () =>
        (await scribeStatus(address))?.logStart.index === index ? true : undefined,
      );
  }
  // With a command in flight, it takes no real snapshot instead.
  const inFlight = worker.propose(command(3));
  await setImmediate();
  assert.ok(worker.status().tailIndex > worker.status().appliedIndex);
  await Promise.all([log.drop(), inFlight]);
  assert.equal(snapshots.mock.callCount(), 1);
});
