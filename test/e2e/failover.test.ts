/**
 * Kills, stops and freezes real servers under load, and checks that the clients' history is linearizable. The history
 * is invalid if an acknowledged write is lost, or if a write that failed as `not-executed` becomes visible.
 */

import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import type { Cluster } from '../../src/tools/cluster/cluster.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { runHere } from '../cli/in-process.ts';
import { withCluster } from '../harness/cluster.ts';
import { sharedCluster } from './shared-cluster.ts';
import { type Fault, killLeader, survive, WRITES_BETWEEN } from './survive.ts';

/** How many times a fault is repeated. */
const ROUNDS = 2;

/** Stops the leader with SIGTERM and restarts it. Resolves with whether it has handed leadership over. */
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

describe('three scribes, three workers and eight clients, with TLS', () => {
  const onCluster = sharedCluster({ tls: true });

  test('survive kill -9 of the leader, again and again (P24, C12)', (context) =>
    survive(context, killLeader, ROUNDS, onCluster));

  test('survive planned stops of the leader, handing over (P38, O02)', async (context) => {
    let transferred = 0;
    const stop: Fault = async (cluster) => {
      if (await stopLeader(cluster)) transferred += 1;
    };
    await survive(context, stop, ROUNDS, onCluster);
    // A leader gives up the handover if the test machine stalls for an election timeout, but that cannot happen always.
    assert.ok(transferred > 0);
  });
});

// Leaders that answer reads on a lease (R22) must never return stale data, however they fail and return.

const LEASE_MILLIS = 250;
const LEASES = {
  workerFlags: ['--lease-millis', `${LEASE_MILLIS}`],
  scribeFlags: ['--lease-millis', `${LEASE_MILLIS}`],
};

/** Waits for a leader that holds a lease, and returns its id. On a busy machine, the leader may change meanwhile. */
const leaseHolder = (cluster: Cluster): Promise<string> =>
  until('a leader that holds a lease', async () => {
    const { id } = await cluster.leader();
    return (await cluster.workerStatus(id))?.lease.held === true ? id : undefined;
  });

/** Freezes a leader that holds a lease, and resumes it when another worker leads. It must notice the expired lease. */
const freezeLeader: Fault = async (cluster, _, load) => {
  const id = await leaseHolder(cluster);
  cluster.process(id).kill('SIGSTOP');
  await cluster.leader([id]);
  await load.moreWrites(WRITES_BETWEEN); // These writes make the frozen leader's state stale.
  cluster.process(id).kill('SIGCONT');
  await leaseHolder(cluster);
};

test('R22 P18: a frozen leader that holds a lease serves no stale read when it resumes', (context) =>
  survive(context, freezeLeader, ROUNDS, (use) => withCluster({ ...LEASES, workers: 2 }, use)));

test('a leader holds no lease when the scribes grant less time than it asks for', async () => {
  await withCluster(
    { scribes: 1, workers: 1, workerFlags: LEASES.workerFlags, scribeFlags: ['--lease-millis', '100'] },
    async (cluster) => {
      const { id } = await cluster.leader();
      const status = await cluster.workerStatus(id);
      assert.deepEqual(status?.lease, { millis: LEASE_MILLIS, held: false });
      assert.equal((await cluster.scribeStatus('a'))?.maxLeaseMillis, 100);
      const shown = await runHere('status', '--cluster', cluster.clusterFile);
      assert.match(shown.stdout, /^a .* 100$/m);
      assert.match(shown.stdout, new RegExp(`^${id} .* not held .*$`, 'm'));
    },
  );
});
