/** Tests a real cluster with a stuck worker or an unusable snapshot. The tests wait for real timeouts. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { markVerified, storeSnapshot } from '../../../src/net/rpc/snapshots.ts';
import { takeSnapshot } from '../../../src/ops/operator/control/snapshots.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { ask, seatCluster, sell } from './seat-cluster.ts';

test('a learner whose snapshot never ends does not keep the cluster from taking one', async (context) => {
  const { contacts, startWorker } = await seatCluster(context);
  const leader = await startWorker();
  const follower = await startWorker({ flaw: 'hangs' });
  const index = await sell(leader, '1A');
  await until('the follower to serve', () => (follower.whyNotReady() === null ? true : undefined));
  assert.ok((await takeSnapshot(contacts)).id.index >= index);
});

test('a worker that cannot restore the newest snapshot starts from the one before it', async (context) => {
  const { contacts, startWorker } = await seatCluster(context);
  const worker = await startWorker();
  await sell(worker, '1A');
  const good = await worker.takeSnapshot({ compact: true });
  const id = { ...good.id, index: await sell(worker, '1B') };
  const useless = await storeSnapshot(contacts, contacts.scribes, 1, { ...good, id }, [Uint8Array.of(1)]);
  await markVerified(contacts, contacts.scribes, 1, useless, { bytes: 2 ** 30, millis: 2 ** 30 });
  await worker.kill();
  const next = await startWorker();
  for (const seat of ['1A', '1B']) assert.equal(await ask(next, seat), 'true');
});
