/**
 * Under a heavy load, a leader takes the snapshot of a small state from the live state machine instead of rebuilding
 * the state. These tests check, on a real cluster, that the verification of such a snapshot is no weaker.
 */
import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { silentLogger } from '../../../src/base/log.ts';
import { Client } from '../../../src/node/client/client.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import type { SeatsOptions } from '../machine/machines/seats.ts';
import { ask, seatCluster, sell } from './seat-cluster.ts';

const MIB = 1024 * 1024;

/**
 * Starts a leader that takes a snapshot of no seats if `hasSnapshot`, and then sells one seat. For each later snapshot,
 * `stored` records whether the state was rebuilt.
 */
async function leaderWithOneSeat(context: TestContext, options: SeatsOptions, hasSnapshot = true) {
  const stored: boolean[] = [];
  const info = (fields: object): void => void ('isRebuilt' in fields && stored.push(fields.isRebuilt === true));
  const warnings: string[] = [];
  const warn = (_: object, message: string): void => void warnings.push(message);
  const { startWorker } = await seatCluster(context);
  const worker = await startWorker(options, { logger: { ...silentLogger, info, warn }, snapshotLogBytes: MIB });
  if (hasSnapshot) await worker.takeSnapshot();
  await sell(worker, '1A');
  const noSeat = Buffer.alloc(MIB / 2);
  const loadUntil = async (isDone: () => boolean): Promise<void> => {
    while (!isDone()) await worker.propose(noSeat, { deadlineMillis: 600_000 });
  };
  return { worker, stored, warnings, startWorker, loadUntil };
}

describe('the snapshot of a small state under a heavy load', () => {
  it('is taken without rebuilding, and restores the state', async (context) => {
    const { worker, stored, warnings, startWorker, loadUntil } = await leaderWithOneSeat(context, {
      refusesEmptyQuery: true,
    });
    await loadUntil(() => stored.includes(false));
    assert.doesNotMatch(warnings.join(), /threw/);
    await worker.kill();
    assert.equal(await ask(await startWorker(), '1A'), 'true');
  });

  it('is taken without rebuilding under synthetic load, once a verified one has the last command', async (context) => {
    const { worker, stored, startWorker } = await leaderWithOneSeat(context, {});
    const client = await Client.connect({ workers: [worker.address], responseTimeoutMillis: 60_000 });
    context.after(() => client.close());
    const entry = Buffer.alloc(MIB / 2);
    while (!stored.includes(false)) await client.proposeSynthetic(entry, { deadlineMillis: 600_000 });
    assert.equal(stored[0], true);
    await worker.kill();
    assert.equal(await ask(await startWorker(), '1A'), 'true');
  });

  it('is refused if it loses state that only the empty query shows', async (context) => {
    const { worker, stored, loadUntil } = await leaderWithOneSeat(context, { flaw: 'forgets', shows: 'summary' });
    await loadUntil(() => stored.length > 0 || worker.status().snapshots.failures > 0);
    assert.deepEqual(stored, []);
    assert.match(worker.status().snapshots.lastError ?? '', /answers a query of 0 bytes differently/);
  });

  for (const hasSnapshot of [true, false])
    it(`is rebuilt, without a restart, if the empty query is fatal (${hasSnapshot ? 'later' : 'first'} snapshot)`, async (context) => {
      const { worker, stored, loadUntil } = await leaderWithOneSeat(context, { diesOfEmptyQuery: true }, hasSnapshot);
      await loadUntil(() => stored.length > 0);
      await until('the worker to serve', () => (worker.whyNotReady() === null ? true : undefined));
      assert.deepEqual([stored[0], worker.metrics.restarts], [true, 0]);
    });
});
