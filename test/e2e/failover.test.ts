/**
 * Kills, stops and freezes real servers under load, and checks that the clients' history is linearizable. The history
 * is invalid if an acknowledged write is lost, or if a write that failed as `not-executed` becomes visible.
 */

import assert from 'node:assert/strict';
import { describe, type TestContext, test } from 'node:test';
import { workerTiming } from '../../src/core/timing.ts';
import type { Cluster } from '../../src/tools/cluster/cluster.ts';
import { scriptorium } from '../../src/tools/cluster/command.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { withCluster } from '../harness/cluster.ts';
import { budget } from '../harness/tier.ts';
import { sharedCluster, type WithCluster } from './shared-cluster.ts';
import { type Fault, idsOf, killLeader, restart, survive, WRITES_BETWEEN } from './survive.ts';

/** How many times a fault is repeated. */
const ROUNDS = budget(2, 10);
const FEWER = budget(2, 5);

async function killAndRestart(cluster: Cluster, scribes: readonly string[], workers: readonly string[]): Promise<void> {
  await restart(cluster, scribes, workers);
  await cluster.leader();
}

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

const killScribe: Fault = (cluster, round) =>
  killAndRestart(cluster, [cluster.scribes[round % cluster.scribes.length]!.id], []);

const killWorkers: Fault = (cluster) => killAndRestart(cluster, [], idsOf(cluster.workers));

async function stopLeaders(context: TestContext, onCluster: WithCluster): Promise<void> {
  let transferred = 0;
  const stop: Fault = async (cluster) => {
    if (await stopLeader(cluster)) transferred += 1;
  };
  await survive(context, stop, FEWER, onCluster);
  context.diagnostic(`${transferred} of ${FEWER} handed over`);
  // A leader gives up the handover if the test machine stalls for an election timeout, but that cannot happen always.
  assert.ok(transferred > 0);
}

describe('three scribes, three workers, eight clients', () => {
  for (const tls of budget([true], [false, true]))
    test(`survive kill -9 of the leader, again and again (P24, C12), TLS: ${tls}`, (context) =>
      survive(context, killLeader, ROUNDS, (use) => withCluster({ tls }, use)));
  for (const tls of budget([false], [false, true])) {
    const onCluster = sharedCluster({ tls });
    test(`survive planned stops of the leader, handing over (P38, O02), TLS: ${tls}`, (context) =>
      stopLeaders(context, onCluster));
    test(`survive kill -9 of a scribe, each restarted on its directory (S42, S46), TLS: ${tls}`, (context) =>
      survive(context, killScribe, budget(1, 5), onCluster));
    test(`survive kill -9 of all workers (P23), TLS: ${tls}`, (context) =>
      survive(context, killWorkers, budget(1, 2), onCluster));
  }
});

// With more workers than the leader sends its log to, the remaining workers read the log from the scribes (§3).

const FED = workerTiming({}).maxFedLearners;
/** A leader, the learners that it feeds, and two more learners. */
const WORKERS = 1 + FED + 2;
/** A soak kills as many learners as there are. */
const KILLS = budget(1, WORKERS - 1);

/** Waits until every worker has applied what the leader has committed by now. */
async function allApply(cluster: Cluster): Promise<void> {
  const { id } = await cluster.leader();
  const { commitIndex } = (await cluster.workerStatus(id))!;
  for (const worker of cluster.workers) {
    await until(`${worker.id} to apply ${commitIndex}`, async () => {
      const status = await cluster.workerStatus(worker.id);
      return status !== undefined && status.appliedIndex >= commitIndex ? true : undefined;
    });
  }
}

describe(`three scribes, ${WORKERS} workers, of which a leader feeds ${FED}`, () => {
  const onCluster = sharedCluster({ workers: WORKERS });

  test('all workers apply every entry after kill -9 of the leader (P24)', (context) =>
    survive(
      context,
      async (cluster) => {
        await killLeader(cluster);
        await allApply(cluster);
      },
      budget(1, 3),
      onCluster,
    ));

  test('all workers apply every entry when learners are killed one after another (P24)', (context) =>
    survive(
      context,
      async (cluster, round) => {
        const { id } = await cluster.leader();
        const killed = cluster.workers.filter((worker) => worker.id !== id)[round]!;
        await cluster.process(killed.id).killHard();
        await cluster.startWorker(killed.id);
        await allApply(cluster);
      },
      KILLS,
      onCluster,
    ));
});

// Leaders that answer reads on a lease (R22) must never return stale data, however they fail and return.

const LEASE_MILLIS = 250;
const LEASES = {
  workerFlags: ['--lease-millis', `${LEASE_MILLIS}`],
  scribeFlags: ['--max-lease-millis', `${LEASE_MILLIS}`],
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

describe('three scribes, eight clients, leases', () => {
  const onCluster = sharedCluster({ ...LEASES, workers: budget(2, 3) });

  test('survive a frozen leader, twice, without a stale read (R22, P18)', (context) =>
    survive(context, freezeLeader, 2, onCluster));

  test('survive kill -9 of the leader (R9, R22)', (context) => survive(context, killLeader, 1, onCluster));
});

test('a leader holds no lease when the scribes grant less time than it asks for', async () => {
  await withCluster(
    { scribes: 1, workers: 1, workerFlags: LEASES.workerFlags, scribeFlags: ['--max-lease-millis', '100'] },
    async (cluster) => {
      const { id } = await cluster.leader();
      const status = await cluster.workerStatus(id);
      assert.deepEqual(status?.lease, { millis: LEASE_MILLIS, held: false });
      assert.equal((await cluster.scribeStatus('a'))?.maxLeaseMillis, 100);
      const shown = await scriptorium('status', '--cluster', cluster.clusterFile);
      assert.match(shown.stdout, /^a .* 100$/m);
      assert.match(shown.stdout, new RegExp(`^${id} .* not held .*$`, 'm'));
    },
  );
});
