/** Tests, on a real cluster, that a snapshot counts only once it is verified, and that a worker can always take one. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { listSnapshots, markVerified, requestSnapshot, storeSnapshot } from '../../../src/net/rpc/snapshots.ts';
import { connectTo } from '../../../src/net/rpc/status-queries.ts';
import { takeSnapshot } from '../../../src/ops/operator/control/snapshots.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import type { SeatsOptions } from '../machine/machines/seats.ts';
import { ask, seatCluster, sell } from './seat-cluster.ts';

const FLAWED: readonly (readonly [SeatsOptions, RegExp])[] = [
  [{ flaw: 'forgets', shows: 'digest' }, /has a different `digest` after entry/],
  [{ flaw: 'forgets', shows: 'results' }, /when the last commands are given to it again/],
  [{ flaw: 'throws' }, /fails \(.*not iterable/],
];

for (const [options, message] of FLAWED)
  test(`a flawed snapshot is refused, and the status says why: ${JSON.stringify(options)}`, async (context) => {
    const { contacts, startWorker } = await seatCluster(context);
    const worker = await startWorker(options);
    await sell(worker, '1A');
    await assert.rejects(worker.takeSnapshot({ compact: true }), { code: 'SNAPSHOT_REFUSED', message });
    assert.deepEqual(await listSnapshots(contacts, contacts.scribes), []);
    const { failures, lastError } = worker.status().snapshots;
    assert.equal(failures, 1);
    assert.match(lastError ?? '', message);
    assert.match(lastError ?? '', /^[A-Z_]+: /, 'alarms and reports show only this code');
  });

test('a learner verifies its snapshot with the queries that only the leader was asked', async (context) => {
  const { contacts, startWorker } = await seatCluster(context);
  const leader = await startWorker({ flaw: 'forgets', shows: 'queries' });
  const follower = await startWorker({ flaw: 'forgets', shows: 'queries' });
  await sell(leader, '1A');
  await ask(leader, '1A');
  await until('the follower to serve', () => (follower.whyNotReady() === null ? true : undefined));
  await assert.rejects(takeSnapshot(contacts), { code: 'SNAPSHOT_REFUSED', message: /answers a query of 2 bytes/ });
  assert.equal(follower.status().snapshots.failures, 1);
});

test('a snapshot that several callers share is verified with the queries of all of them', async (context) => {
  const { contacts, startWorker } = await seatCluster(context);
  const worker = await startWorker({ flaw: 'forgets', shows: 'queries' });
  await sell(worker, '1A');
  const link = await connectTo(worker.address, contacts);
  context.after(() => link.close());
  // The first request keeps the worker busy, so that the third request joins the second.
  const queries = [Buffer.from('1A')];
  const requests = [queries, [], queries].map((each) => requestSnapshot(link, each));
  await Promise.allSettled(requests);
  await assert.rejects(requests[2]!, { code: 'SNAPSHOT_REFUSED', message: /answers a query of 2 bytes/ });
});

test('a snapshot has every acknowledged write, even if it was ordered during another snapshot', async (context) => {
  const worker = await (await seatCluster(context)).startWorker();
  await ask(worker, 'thread and time'); // This answer always differs, and must not fail the verification.
  const first = await sell(worker, '1A');
  let isTaken = false;
  const taking = worker.takeSnapshot().finally(() => {
    isTaken = true;
  });
  const asked: Promise<boolean>[] = [];
  while (!isTaken) {
    const index = await sell(worker, `seat ${asked.length}`);
    asked.push(worker.takeSnapshot().then(({ id }) => id.index >= index));
  }
  assert.ok((await taking).id.index >= first);
  assert.deepEqual(new Set(await Promise.all(asked)), new Set([true]));
});

test('a worker takes a snapshot of its live state if the scribes have nothing to rebuild it from', async (context) => {
  const { scribe, contacts, startWorker } = await seatCluster(context);
  const worker = await startWorker();
  await sell(worker, '1A');
  const good = await worker.takeSnapshot();
  const id = { ...good.id, index: await sell(worker, '1B') };
  const useless = await storeSnapshot(contacts, contacts.scribes, 1, { ...good, id }, [Uint8Array.of(1)]);
  await markVerified(contacts, contacts.scribes, 1, useless, { bytes: 0, millis: 0 });
  await until('the log to be dropped', () => (scribe.status().logStart.index === id.index ? true : undefined));
  await sell(worker, '1C');
  await worker.takeSnapshot();
  await worker.kill();
  const next = await startWorker();
  for (const seat of ['1A', '1B', '1C']) assert.equal(await ask(next, seat), 'true');
});

test('a state that a replay of the log does not reproduce raises the alarm unrepeatable-state', async (context) => {
  const worker = await (await seatCluster(context)).startWorker({ isErratic: true });
  await sell(worker, '1A');
  await assert.rejects(worker.takeSnapshot(), { code: 'SNAPSHOT_REFUSED' });
  const alarm = worker.alarms.list().find(({ code }) => code === 'unrepeatable-state');
  assert.match(alarm?.detail ?? '', /the state rebuilt from .* has a different `digest`/);
});
