/**
 * The harness of the failover tests. It repeats one fault on a cluster of real processes under load. Then it checks
 * that the clients' history is linearizable, and verifies the scribes' logs.
 */

import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import type { Cluster } from '../../src/tools/cluster/cluster.ts';
import { checkHistory } from '../../src/tools/stress/linearizability/check.ts';
import { Load } from '../../src/tools/stress/load.ts';
import { Random } from '../../src/tools/stress/random.ts';
import { ClientAccess, type StoreAccess } from '../../src/tools/stress/store-access.ts';
import { Throttle } from '../harness/throttle.ts';
import { verifyLogs } from './operations.ts';
import { RedisAccess } from './redis-access.ts';
import type { WithCluster } from './shared-cluster.ts';

const SEED = 20_261_124;
/** Acknowledged writes that must come through after every fault before the next. */
export const WRITES_BETWEEN = 40;
/** A slowed client pauses this many times between two calls. Several short pauses let it return to full speed soon. */
const PAUSES = 4;

export type Fault = (cluster: Cluster, round: number, load: Load) => Promise<void>;

export const killLeader = async (cluster: Cluster): Promise<void> => {
  const { id } = await cluster.leader();
  await cluster.process(id).killHard();
  await cluster.leader([id]);
  await cluster.startWorker(id);
};

/** Kills the given servers at the same time, and starts them again. */
export async function restart(cluster: Cluster, scribes: readonly string[], workers: readonly string[]): Promise<void> {
  await Promise.all([...scribes, ...workers].map((id) => cluster.process(id).killHard()));
  await Promise.all(scribes.map((id) => cluster.startScribe(id)));
  await Promise.all(workers.map((id) => cluster.startWorker(id)));
}

export const idsOf = (locations: readonly { readonly id: string }[]): string[] => locations.map(({ id }) => id);

class PacedLoad extends Load {
  readonly #throttle: Throttle;

  constructor(accesses: readonly StoreAccess[], random: Random, options: { readonly prefix?: string } = {}) {
    const throttle = new Throttle();
    const paced = (access: StoreAccess): StoreAccess => ({
      async ready() {
        for (let count = 0; count < PAUSES; count += 1) await throttle.next();
        await access.ready();
      },
      call: (...call) => access.call(...call),
      close: () => access.close(),
    });
    super(accesses.map(paced), random, options);
    this.#throttle = throttle;
  }

  override moreWrites(count: number): Promise<void> {
    return this.#throttle.fullDuring(super.moreWrites(count));
  }

  override closePhase(): ReturnType<Load['closePhase']> {
    return this.#throttle.fullDuring(super.closePhase());
  }
}

export function eightClients(cluster: Cluster, seed: number, prefix: string): Load {
  const redis = cluster.workers.map((worker) => worker.redis);
  const addresses = cluster.workers.map((worker) => worker.address);
  const accesses = [0, 1, 2, 3].flatMap((first) => [new RedisAccess(redis, first), new ClientAccess(addresses)]);
  return new PacedLoad(accesses, new Random(seed), { prefix });
}

async function eightWithCertificates(cluster: Cluster, prefix: string): Promise<Load> {
  const tls = await cluster.certify('client', `${prefix}client`);
  const addresses = cluster.workers.map((worker) => worker.address);
  return new PacedLoad(
    Array.from({ length: 8 }, () => new ClientAccess(addresses, tls)),
    new Random(SEED),
    { prefix },
  );
}

/** Numbers the loads, so that each load has its own keys in a shared cluster. */
let loads = 0;

/** Injects `fault` `times` times under load. Then checks the clients' history and verifies the scribes' logs. */
export async function survive(
  context: TestContext,
  fault: Fault,
  times: number,
  onCluster: WithCluster,
): Promise<void> {
  await onCluster(async (cluster) => {
    loads += 1;
    const prefix = `load${loads}-`;
    using load =
      cluster.tls === undefined ? eightClients(cluster, SEED, prefix) : await eightWithCertificates(cluster, prefix);
    load.start();
    await load.moreWrites(WRITES_BETWEEN);
    for (let round = 0; round < times; round += 1) {
      await fault(cluster, round, load);
      await load.moreWrites(WRITES_BETWEEN);
      load.nextKeySet();
      await load.moreWrites(WRITES_BETWEEN);
    }
    const history = await load.finish();
    const { verdict, report, keys, configurations } = checkHistory(history);
    context.diagnostic(`seed ${SEED}`);
    context.diagnostic(`${keys} keys, ${history.length} operations, ${configurations} configurations: ${verdict}`);
    assert.equal(verdict, 'valid', report);
    assert.ok(
      history.some(
        ({ key, action, ending }) => key.startsWith('kept:') && action.kind === 'set' && ending.kind === 'answered',
      ),
    );

    await verifyLogs(cluster);
  });
}
