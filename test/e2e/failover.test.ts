/**
 * The promise of the whole system, on real processes: whatever is killed, nothing acknowledged is lost, every history is
 * linearizable, and errors tell the truth. `not-executed` writes that show, and acknowledged ones that do not, both make the
 * history invalid.
 */

import assert from 'node:assert/strict';
import { describe, type TestContext, test } from 'node:test';
import { workerTiming } from '../../src/core/timing.ts';
import type { Cluster, ClusterOptions } from '../../src/tools/cluster/cluster.ts';
import { scriptorium } from '../../src/tools/cluster/command.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { withCluster } from '../harness/cluster.ts';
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

// Leaders that read on a lease (R22), on real processes: what they read is current, however they go and come back.

const LEASE_MILLIS = 250;
const LEASES = {
  workerFlags: ['--lease-millis', `${LEASE_MILLIS}`],
  scribeFlags: ['--max-lease-millis', `${LEASE_MILLIS}`],
};

const holdsLease = (cluster: Cluster, id: string): Promise<true> =>
  until(`${id} to hold a lease`, async () =>
    (await cluster.workerStatus(id))?.lease.held === true ? true : undefined,
  );

/** Frozen with a lease in its hand, and let go when another leads: its clock went on, and so must it know. */
const freezeLeader: Fault = async (cluster) => {
  const { id } = await cluster.leader();
  await holdsLease(cluster, id);
  cluster.process(id).kill('SIGSTOP');
  const next = await cluster.leader([id]);
  cluster.process(id).kill('SIGCONT');
  await holdsLease(cluster, next.id);
};

describe('three scribes, three workers, eight clients, leases', () => {
  test('survive a frozen leader, twice, without a stale read (R22, P18)', (context) =>
    survive(context, freezeLeader, 2, LEASES));

  test('survive kill -9 of the leader (R9, R22)', (context) => survive(context, killLeader, 1, LEASES));

  test('where scribes promise less than is asked, or nothing, a leader has no lease and asks a quorum', async () => {
    await withCluster(
      { workerFlags: LEASES.workerFlags, scribeFlags: ['--max-lease-millis', '100'] },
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
});

// More workers than a leader feeds: the others read the log from scribes, and miss nothing, whoever leads (§3).

const FED = workerTiming({}).maxFedLearners;
/** A leader, those it feeds, and two that it does not. */
const WORKERS = 1 + FED + 2;
/** In a soak, every worker that is fed, and might be, is killed. */
const KILLS = budget(1, WORKERS - 1);

/** Every worker has applied what the leader has committed by now. */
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
  test('all of them apply everything through kill -9 of the leader (P24)', (context) =>
    survive(
      context,
      async (cluster) => {
        await killLeader(cluster);
        await allApply(cluster);
      },
      budget(1, 3),
      { workers: WORKERS },
    ));

  test('those that are not fed go on when others are killed one after the other (P24)', (context) =>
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
      { workers: WORKERS },
    ));
});
