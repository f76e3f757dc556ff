/** Scenarios around the start of a server, mostly where the first information that it gets is out of date. */
import { pathToFileURL } from 'node:url';
import { demand } from '../violation.ts';
import { type Line, POISON, sourceOf } from './ledger.ts';
import type { SystemMutant } from './mutants.ts';
import { begin, disturb, dropLog, PROGRESS, replaceScribe, snapshot } from './stage.ts';
import { commandOf } from './workload.ts';
import type { World } from './world.ts';

/**
 * R33: a worker survives a poison entry and applies it before it reads the order to skip it. No client may see that
 * state.
 */
export async function lateSkip(world: World): Promise<void> {
  const { cluster, workload, random } = await begin(world, { survivesOn: 'w2' }, 1);
  const first = cluster.workers[0]!;
  await workload.rest();
  cluster.workerOptions = { snapshotLogBytes: 0 };
  cluster.kill(first);
  cluster.startAll();
  const client = await cluster.connect('poisoner');
  await workload.propose(client);
  // The command is large, so that a worker reads it in an earlier piece of the log than the order to skip it.
  await client.propose(commandOf(POISON, 900_000), { deadlineMillis: 50 }).catch(() => {});
  const { skipEntry } = cluster.operator.load('ops/operator/control/skip.js');
  const isCured = await world.until(60_000, async () => {
    const index = /skip --index (\d+)/.exec(`${first.node?.whyNotReady()}`)?.[1];
    if (index !== undefined) await skipEntry(cluster.contacts, Number(index)).catch(() => {});
    return await workload.propose(client);
  });
  demand(isCured, 'stopped-after-skip', () => `${world.trace.at(-1)}`);

  const survivor = cluster.addWorker();
  for (let round = 0; round < 4; round++) {
    cluster.kill(survivor);
    if (round === 2) cluster.kill(first); // from now on the survivor leads, and answers commands too
    cluster.startWorker(survivor);
    await world.until(5000, () => survivor.node !== null, 5);
    const calls = Array.from({ length: 40 }, async () => {
      await world.sleep(random.integer(0, 800));
      if (random.chance(0.2)) await workload.propose(client);
      const lines: Line[] = JSON.parse(Buffer.from(await survivor.node!.read(Buffer.of(0))).toString());
      demand(!lines.some(([command]) => command === POISON), 'skipped-command-seen', () => `at start ${round}`);
    });
    await Promise.all(calls);
  }
  await workload.check();
}

/**
 * A scribe misses a code upgrade, and is the first that is back after a power failure. The first worker that is back
 * cannot load the old code, which that scribe's snapshot needs. It must wait for the scribes that have a newer
 * snapshot.
 */
export async function missedCodeUpgrade(world: World): Promise<void> {
  const stage = await begin(world, { name: 'ledger', onlyOn: 'w1' }, 1);
  const { cluster, workload, random } = stage;
  const behind = random.pick(cluster.scribes);
  if (random.chance(0.8)) await snapshot(stage);
  await workload.rest();
  cluster.kill(behind);
  const { onlyOn: _, ...portable } = cluster.image;
  const newPath = '/simulated/w1/ledger-2.js';
  world.files.write(newPath, sourceOf({ ...portable, version: 2 }));
  await cluster.operator.load('ops/operator/control/upgrade-code.js').upgradeMachine(cluster.contacts, newPath);
  for (const server of [...cluster.scribes, ...cluster.workers]) cluster.kill(server);
  cluster.workerOptions = { machine: { module: pathToFileURL(newPath) } };
  cluster.startScribe(behind);
  cluster.startWorker(cluster.addWorker());
  await world.sleep(random.integer(500, 5000));
  cluster.startAll();
  workload.write();
  await workload.demandWrites(5, PROGRESS);
  const ending = () => world.trace.find((line) => line.includes('gives up'));
  demand(ending() === undefined, 'worker-gives-up', () => `${ending()}`);
  await workload.check();

  // A worker that really has another machine must still say so and end.
  world.files.write('/simulated/other.js', sourceOf({ ...portable, name: 'other' }));
  cluster.workerOptions = { machine: { module: pathToFileURL('/simulated/other.js') } };
  cluster.kill(behind);
  cluster.startWorker(cluster.addWorker());
  demand(await world.until(5000, () => ending() !== undefined), PROGRESS, () => 'a wrong module is not refused');
}

/**
 * One scribe is replaced at its old address, and another at a new address. No scribe may keep dialling the removed
 * ones.
 */
export async function reusedAddress(world: World): Promise<void> {
  const stage = await begin(world, {}, 2);
  const { cluster, workload, random } = stage;
  if (random.chance(0.3)) await dropLog(stage);
  for (const position of [0, 1]) {
    await snapshot(stage);
    // The leader drops the entries that all scribes have from memory, so the blank scribe must get them from its peers.
    await workload.demandWrites(10, PROGRESS);
    await replaceScribe(stage, position, () => workload.demandWrites(5, PROGRESS), position === 0);
    const inVain = () =>
      cluster.scribes.flatMap(({ node }) => node!.status().links.wanted.filter(({ state }) => state === 'waiting'));
    await world.sleep(3000);
    demand(inVain().length === 0, 'dials-in-vain', () => JSON.stringify(inVain()));
    const isHealthy = await world.until(30_000, async () => (await cluster.alarms()).length === 0);
    demand(isHealthy, 'unhealthy-after-faults', () => `${world.trace.at(-1)}`);
  }
  const toItself = world.trace.find((line) => line.includes('a link to oneself'));
  demand(toItself === undefined, 'dials-in-vain', () => `${toItself}`);
  await workload.check();
}

/** Clients know only the addresses of the scribes, whose ports the workers share. */
export async function sharedPorts(world: World): Promise<void> {
  const stage = await begin(world, {}, 3, (cluster) => cluster.sharePorts());
  const { cluster, workload } = stage;
  for (let fault = 0; fault < 3; fault++) await disturb(stage);
  await workload.demandWrites(5, PROGRESS);
  const isHealthy = await world.until(120_000, async () => (await cluster.alarms()).length === 0);
  demand(isHealthy, 'unhealthy-after-faults', () => `${world.trace.at(-1)}`);
  demand(await snapshot(stage), PROGRESS, () => `${world.trace.at(-1)}`);

  world.network.part('afar', cluster.workers.find(({ node }) => node?.status().role === 'leader')!.name);
  const client = await cluster.connect('afar');
  demand(await world.until(20_000, () => workload.propose(client)), PROGRESS, () => 'nobody relays to the leader');
  await workload.check();
}

export const RESTART_MUTANTS: readonly SystemMutant[] = [
  {
    name: 'a worker does not know its leader by the address of its node',
    scenario: 'sharedPorts',
    caughtBy: PROGRESS,
    seed: 1,
    patches: [{ file: 'node/worker/incarnation.js', find: 'hostAndPort(leader)', replace: 'leader' }],
  },
  {
    name: 'a state with a skipped command serves until it is rebuilt',
    scenario: 'lateSkip',
    caughtBy: 'skipped-command-seen',
    seed: 36,
    patches: [{ file: 'node/worker/apply/admin-commands.js', find: 'this.#driver.applier.discard();', replace: '' }],
  },
  {
    name: 'a worker gives up over the snapshot of a single scribe',
    scenario: 'missedCodeUpgrade',
    caughtBy: 'worker-gives-up',
    seed: 1,
    patches: [
      { file: 'node/worker/snapshots/state-recovery.js', find: 'if (unheard.length < quorum)', replace: 'if (true)' },
    ],
  },
  {
    name: 'a scribe goes on dialling the peers that it had at first',
    scenario: 'reusedAddress',
    caughtBy: 'dials-in-vain',
    seed: 1,
    patches: [{ file: 'node/scribe/driver.js', find: 'this.#dialledIn !== null &&', replace: 'false &&' }],
  },
  {
    name: 'a scribe dials its predecessor at its own address',
    scenario: 'reusedAddress',
    caughtBy: 'dials-in-vain',
    seed: 1,
    patches: [
      {
        file: 'core/quorum.js',
        find: 'address !== own?.address',
        replace: 'members.some((it) => it !== own && it.address === address)',
      },
    ],
  },
];
