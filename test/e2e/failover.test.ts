/**
 * The promise of the whole system, on real processes: whatever is killed, nothing acknowledged is lost, every history is
 * linearizable, and errors tell the truth. `not-executed` writes that show, and acknowledged ones that do not, both make the
 * history invalid.
 */

import assert from 'node:assert/strict';
import { describe, type TestContext, test } from 'node:test';
import type { Cluster, ClusterOptions } from '../../src/tools/cluster/cluster.ts';
import { budget } from '../harness/tier.ts';
import { type Fault, idsOf, killLeader, restart, survive } from './survive.ts';

/** How often something is killed: in a soak, more often. */
const ROUNDS = budget(2, 10);
const FEWER = budget(2, 5);

async function killAndRestart(cluster: Cluster, scribes: readonly string[], workers: readonly string[]): Promise<void> {
  await restart(cluster, scribes, workers);
  await cluster.leader();
}

/** A planned stop; resolves to whether the next leader had been asked to take over, and not come by an ordinary election. */
async function stopLeader(cluster: Cluster): Promise<boolean> {
  const { id } = await cluster.leader();
  assert.equal((await cluster.process(id).stop()).code, 0);
  const next = await cluster.leader([id]);
  const status = await cluster.workerStatus(next.id);
  const remembered = status?.history.events.findLast(({ kind }) => kind === 'leader');
  const how = status?.tookOver === true ? 'handed over' : 'elected';
  assert.deepEqual([remembered?.who, remembered?.detail], [next.id, how]);
  await cluster.startWorker(id);
  return status?.tookOver === true;
}

const killScribe: Fault = (cluster, round) =>
  killAndRestart(cluster, [cluster.scribes[round % cluster.scribes.length]!.id], []);

const killWorkers: Fault = (cluster) => killAndRestart(cluster, [], idsOf(cluster.workers));

async function stopLeaders(context: TestContext, options: ClusterOptions): Promise<void> {
  let transferred = 0;
  const stop: Fault = async (cluster) => {
    if (await stopLeader(cluster)) transferred += 1;
  };
  await survive(context, stop, FEWER, options);
  context.diagnostic(`${transferred} of ${FEWER} handed over`);
  // A machine that is busy for a whole election timeout makes a leader give up handing over; not each time.
  assert.ok(transferred > 0);
}

describe('three scribes, three workers, eight clients', () => {
  for (const tls of budget([true], [false, true]))
    test(`survive kill -9 of the leader, again and again (P24, C12), TLS: ${tls}`, (context) =>
      survive(context, killLeader, ROUNDS, { tls }));
  for (const tls of budget([false], [false, true])) {
    test(`survive planned stops of the leader, handing over (P38, O02), TLS: ${tls}`, (context) =>
      stopLeaders(context, { tls }));
    test(`survive kill -9 of a scribe, each restarted on its directory (S42, S46), TLS: ${tls}`, (context) =>
      survive(context, killScribe, budget(1, 5), { tls }));
    test(`survive kill -9 of all workers (P23), TLS: ${tls}`, (context) =>
      survive(context, killWorkers, budget(1, 2), { tls }));
  }
});
