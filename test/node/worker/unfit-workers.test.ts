/** Workers and snapshots that are of no use. These tests wait for the product's own timers. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger } from '../../../src/base/log.ts';
import { markProven, storeSnapshot } from '../../../src/net/rpc/snapshots.ts';
import { takeSnapshot } from '../../../src/ops/operator/control/snapshots.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { ask, seatCluster, sell } from './seat-cluster.ts';

test('a follower whose snapshot never ends does not keep the leader from getting one', async (context) => {
  const { contacts, startWorker } = await seatCluster(context);
  const leader = await startWorker();
  const follower = await startWorker({ flaw: 'hangs' });
  const index = await sell(leader, '1A');
  await until('the follower to serve', () => (follower.whyNotReady() === null ? true : undefined));
  assert.ok((await takeSnapshot(contacts)).id.index >= index);
});

test('M14: a worker that answers differently is named, without a digest to tell and in a quiet log', async (context) => {
  const { startWorker } = await seatCluster(context);
  const errors: string[] = [];
  const logger = { ...silentLogger, error: (_: object, message: string) => void errors.push(message) };
  const leader = await startWorker({ shows: 'results' }, { logger });
  await startWorker({ shows: 'results', accent: '!' });
  await sell(leader, '1A');
  assert.match(await until('an error', () => errors[0]), /workers have different states: one on w1, one on w2/);
});

test('a worker that cannot restore the newest snapshot starts from the one before it', async (context) => {
  const { contacts, startWorker } = await seatCluster(context);
  const worker = await startWorker();
  await sell(worker, '1A');
  const good = await worker.takeSnapshot({ compact: true });
  const id = { ...good.id, index: await sell(worker, '1B') };
  const useless = await storeSnapshot(contacts, contacts.scribes, 1, { ...good, id }, [Uint8Array.of(1)]);
  await markProven(contacts, contacts.scribes, 1, useless, { bytes: 2 ** 30, millis: 2 ** 30 });
  await worker.kill();
  const next = await startWorker();
  for (const seat of ['1A', '1B']) assert.equal(await ask(next, seat), 'true');
});
