/** Scenarios about what a starting worker, or any other reader of the whole state, finds in the log. */
import { MAX_ENTRY_BYTES } from '../../../src/core/limits.ts';
import { FIRST, SECOND as SAME_START } from '../../apps/typed/bank-releases.ts';
import { demand } from '../violation.ts';
import { leaderOf, start } from './archive-scenarios.ts';
import { addressOf, Cluster, type Worker } from './cluster.ts';
import { Process } from './edges/process.ts';
import { POISON } from './ledger.ts';
import type { SystemMutant } from './mutants.ts';
import { Nodes } from './nodes.ts';
import { begin, disturb, exportSnapshot, PROGRESS, ROUND, type Scene, snapshot } from './stage.ts';
import { connect, install, write } from './typed-deploy-scenario.ts';
import { commandOf, Workload } from './workload.ts';
import type { World } from './world.ts';

/** The second release also gets a further field, so that its initial state differs from that of the first. */
const SECOND = SAME_START.replace('state: () => ({', "state: () => ({ note: '',");

/** Installs a release without an archive. An archive begins with a snapshot, so no worker would replay the first entries. */
function installAlone(cluster: Scene['cluster'], source: string): void {
  install(cluster, source);
  cluster.workerOptions = { ...cluster.workerOptions, archive: undefined };
}

const LONG = { deadlineMillis: 120_000 };

/**
 * Lets the scribes accept no new connections for a while after the first election. The leader can then append entries,
 * but cannot store its code, and so cannot name the code in the log. An operator may ask for a snapshot meanwhile.
 */
async function startRoughly({ world, random, cluster }: Scene): Promise<void> {
  await world.until(30_000, () => leaderOf(cluster) !== undefined, 0.2);
  for (const scribe of cluster.scribes) world.network.silent.add(addressOf(scribe));
  await world.sleep(random.integer(0, 12_000));
  world.network.silent.clear();
  if (random.chance(0.5)) await Promise.allSettled(cluster.workers.map(({ node }) => node?.takeSnapshot()));
}

/** A rough first start is followed by a rolling deploy with a migration, and perhaps by a rollback, all amid faults. */
export async function roughStarts(world: World): Promise<void> {
  const scene = await start(world, (cluster) => installAlone(cluster, FIRST), 2);
  const { cluster, random } = scene;
  await startRoughly(scene);
  const { commands, version } = await connect(scene);
  await commands.open!('ada', LONG);
  let cents = 0;
  const demandServing = async (step: string): Promise<void> => {
    const reasons = () => cluster.workers.map(({ node }) => (node === null ? 'starting' : node.whyNotReady()));
    const isReady = await world.until(60_000, () => reasons().every((reason) => reason === null));
    const halt = world.trace.find((line) => /does not reproduce the state hash|gives up/.test(line));
    demand(halt === undefined, 'sound-worker-halts', () => `after ${step}: ${halt}`);
    demand(isReady, PROGRESS, () => `after ${step}: ${reasons()}`);
    const sum = await commands.add!({ id: 'ada', cents: 1 }, LONG);
    demand(sum === ++cents, 'answer-not-rebuilt', () => `after ${step}, there are ${sum} of ${cents} cents`);
  };
  const rollOut = async (source: string): Promise<void> => {
    installAlone(cluster, source);
    for (const worker of cluster.workers) {
      if (random.chance(0.5)) await cluster.stop(worker);
      else cluster.kill(worker);
      cluster.startAll();
      if (random.chance(0.2)) await disturb(scene);
      await demandServing(`the restart of ${worker.name}`);
    }
  };
  await demandServing('the start');
  await rollOut(SECOND);
  demand(await world.until(60_000, async () => (await version()) === 2), PROGRESS, () => 'no migration');
  if (random.chance(0.5)) return;
  const { planRollback, rollBack } = cluster.operator.load('roll-back.js');
  const where = { workers: cluster.workers.map(addressOf), module: write(cluster, 'old.js', FIRST) };
  await rollBack(await planRollback(1, where), where);
  await rollOut(FIRST);
  demand((await version()) === 1, 'order-undone', () => 'by a rollout of the code that runs');
}

/** The manual promises that a node stops before the entry at its fifth start, or sooner. */
const MAX_CRASHES = 4;

/**
 * A command ends the whole process of every worker that applies it, and a supervisor starts each again. The workers are
 * parts of nodes, or run apart from the scribes and have no directory.
 */
export async function fatalEntry(world: World): Promise<void> {
  const nodes = new Nodes(world);
  const cluster = world.random.chance(0.5) ? nodes : new Cluster(world, nodes.image, world.random.integer(1, 4));
  const workerOf = (node: Worker) => (cluster === nodes ? nodes.serversOf(node)?.worker : node.node);
  cluster.image = { ...cluster.image, isFatal: true };
  const workload = new Workload(cluster);
  workload.commandBytes = 4;
  cluster.workerOptions = { snapshotLogBytes: 256 * 1024 * 1024 }; // so that the size of the log makes no snapshot due
  if (cluster === nodes) await nodes.complete();
  else await cluster.format().then(() => cluster.startAll());
  workload.write();
  await workload.demandWrites(world.random.integer(1, 40), PROGRESS);
  const crashes = new Map(cluster.workers.map((node) => [node, 0]));
  const supervise = (): void => {
    for (const node of cluster.workers.filter(({ process }) => process?.isAlive === false)) {
      crashes.set(node, crashes.get(node)! + 1);
      demand(
        crashes.get(node)! <= MAX_CRASHES,
        'crashes-for-ever',
        () => `${node.name} has ended ${crashes.get(node)} times`,
      );
      cluster.startWorker(node);
    }
  };
  const client = await cluster.connect('poisoner');
  // A large entry fills a scribe's answer, so a worker that replays the log meets it before the order to skip it.
  const poison = commandOf(POISON, world.random.pick([4, MAX_ENTRY_BYTES]));
  void client.propose(poison, { deadlineMillis: 500 }).catch(() => null);
  const { skipEntry } = cluster.operator.load('ops/operator/control/skip.js');
  const reasons = () => cluster.workers.map((node) => workerOf(node)?.whyNotReady());
  const scribes = cluster === nodes ? nodes.workers : cluster.scribes;
  const writes = workload.told.length + 20;
  const isCured = await world.until(90_000, async () => {
    supervise();
    const index = /skip --index (\d+)/.exec(`${reasons()}`)?.[1];
    const clusterId = cluster.workers.map((node) => workerOf(node)?.status().clusterId).find(Boolean);
    if (index !== undefined && clusterId !== undefined)
      await skipEntry({ clusterId, scribes: scribes.map(addressOf), workers: [] }, Number(index)).catch(
        (error: unknown) => world.note(`not skipped: ${error}`),
      );
    return workload.told.length >= writes && reasons().every((reason) => reason === null);
  });
  demand(isCured, 'stopped-after-skip', () => `${reasons()}`);
  await workload.rest();
  await world.sleep(15_000);
  const restarted = cluster.workers.map((node) => {
    cluster.kill(node);
    cluster.startWorker(node);
    return node.process;
  });
  await world.sleep(15_000);
  demand(
    restarted.every((process) => process?.isAlive),
    'crashes-for-ever',
    () => 'a restart meets the skipped entry',
  );
  await workload.check();
}

/** Commands are small and slow. The log never reaches the size for a snapshot, but a restart must not repeat them all. */
export async function costlyCommands(world: World): Promise<void> {
  const workMillis = 100;
  const { cluster, workload } = await begin(world, { ballastBytes: 0, workMillis }, undefined, (it) => {
    it.workerOptions = { snapshotLogBytes: 256 * 1024 * 1024 };
  });
  workload.commandBytes = 4;
  await workload.demandWrites(900, PROGRESS);
  const covered = Math.max(...cluster.scribes.map(({ node }) => node?.status().snapshot?.index ?? 0));
  const replayMillis = workMillis * workload.told.filter(({ index }) => index > covered).length;
  demand(replayMillis <= 60_000, 'replay-unbounded', () => `a restart would repeat ${replayMillis} ms of work`);
  await workload.check();
}

/** A new worker, an export and a replay are each slow, while snapshots follow each other. None may lose its source. */
export async function slowCopiers(world: World): Promise<void> {
  const stage = await begin(world, { ballastBytes: 1_500_000 }, 1);
  const { cluster, workload } = stage;
  await workload.demandWrites(2 * ROUND, PROGRESS);

  const newcomer = cluster.addWorker();
  for (const name of [newcomer.name, cluster.operator.name]) world.network.bytesPerMilliTo.set(name, 150);
  cluster.startWorker(newcomer);
  const isLevel = () => (newcomer.node?.status().appliedIndex ?? 0) >= workload.told.at(-5)!.index;
  await world.until(20_000, isLevel);
  world.network.bytesPerMilliTo.clear();
  demand(await world.until(20_000, isLevel), 'never-catches-up', () => `${newcomer.node?.whyNotReady()}`);
  const restores = world.trace.filter((line) => line.includes(`${newcomer.name} info: restoring the state`));
  demand(restores.length === 1, 'source-lost', () => `the new worker has begun ${restores.length} restores`);

  const { withClusterHistory } = new Process(world, 'replayer').load('ops/operator/control/log-source.js');
  const { clusterId, scribes } = cluster.contacts;
  const replayed = withClusterHistory({ clusterId }, scribes, async ({ start, batches }) => {
    await workload.demandWrites(3 * ROUND, PROGRESS);
    for await (const _ of start?.blocks() ?? []);
    for (let pass = 0; pass < 2; pass++) for await (const _ of batches());
  });
  await replayed.catch((error: unknown) => demand(false, 'source-lost', () => `the replay: ${error}`));

  world.exported.maxDelayMillis = 12_000;
  await exportSnapshot(stage).catch((error: unknown) => demand(false, 'source-lost', () => `the export: ${error}`));
  demand(await snapshot(stage), PROGRESS, () => 'no snapshot');
  await workload.check();
}

/** Makes the leader log a state hash before the code is named, as version 0.3.0 did. */
export const HASHES_EARLY = { file: 'node/worker/replay/state-hash-writer.js', find: ' && host.isNamed', replace: '' };

const mutant = (
  name: string,
  scenario: SystemMutant['scenario'],
  caughtBy: string,
  ...patches: SystemMutant['patches']
): SystemMutant => ({ name, scenario, caughtBy, seed: 1, patches });

export const EARLY_HASH = mutant(
  'a state hash from before the code is named is checked',
  'roughStarts',
  'sound-worker-halts',
  HASHES_EARLY,
  {
    file: 'node/worker/replay/replay-guard.js',
    find: 'this.#isNamed && index',
    replace: 'index',
  },
);

export const START_MUTANTS: readonly SystemMutant[] = [
  EARLY_HASH,
  mutant('crashes of the process are not counted', 'fatalEntry', 'crashes-for-ever', {
    file: 'node/machine/replay-file.js',
    find: 'this.#wantsNotes = last !== null',
    replace: 'this.#wantsNotes = false',
  }),
  mutant('a worker without a directory counts no crashes', 'fatalEntry', 'crashes-for-ever', {
    file: 'node/machine/replay-file.js',
    find: 'return isPrivate ?',
    replace: 'return false ?',
  }),
  {
    ...mutant('no snapshot follows a skip', 'fatalEntry', 'crashes-for-ever', {
      file: 'node/worker/snapshots/scheduler.js',
      find: 'hasSkipped || ',
      replace: '',
    }),
    seed: 2,
  },
  mutant('only the size of the log makes a snapshot due', 'costlyCommands', 'replay-unbounded', {
    file: 'node/worker/snapshots/scheduler.js',
    find: ' >= maxMillis',
    replace: ' >= Infinity',
  }),
  mutant("a reader's hold ends with the configured retention", 'slowCopiers', 'source-lost', {
    file: 'node/scribe/retention/plan.js',
    find: 'facts.longHolds.some(needsLog)',
    replace: 'false',
  }),
  mutant('a replay holds only what it has yet to read', 'slowCopiers', 'source-lost', {
    file: 'ops/operator/control/log-source.js',
    find: 'withHeldHistory(access, addresses, found.status.logStart, read)',
    replace: 'read()',
  }),
];
