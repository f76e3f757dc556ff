/** Scenarios that upgrade Node.js under a state machine that computes every command differently on each version. */
import type { ScriptoriumError } from '../../../src/index.ts';
import { demand } from '../violation.ts';
import { ARCHIVE } from './archive-scenarios.ts';
import type { Worker } from './cluster.ts';
import type { Line, Traits } from './ledger.ts';
import { begin, PROGRESS, restoreExport, type Stage, snapshot } from './stage.ts';
import type { World } from './world.ts';

/** Starts a cluster with small commands, so that only the upgrade causes snapshots. */
async function beginOnNode20(world: World, workers: number, traits: Partial<Traits> = {}): Promise<Stage> {
  const stage = await begin(world, { dependsOnNode: true, ballastBytes: 0, ...traits }, workers);
  stage.workload.commandBytes = 8;
  return stage;
}

function startOn({ world, cluster }: Stage, worker: Worker, nodeMajor: number): void {
  cluster.kill(worker);
  world.nodeMajors.set(worker.name, nodeMajor);
  cluster.startWorker(worker);
}

async function readError({ cluster }: Stage): Promise<ScriptoriumError | null> {
  const client = await cluster.connect('reader');
  return await client
    .read(Buffer.of(0), { deadlineMillis: 10_000 })
    .then(
      () => null,
      (error) => error,
    )
    .finally(() => client.close());
}

const leads = ({ node }: Worker): boolean => node?.status().role === 'leader';

/** A rolling upgrade of Node.js under load. */
export async function nodeUpgrade(world: World): Promise<void> {
  const stage = await beginOnNode20(world, 3);
  const { cluster, workload, random } = stage;
  const leader = (): Worker | undefined => cluster.workers.find(leads);

  await workload.rest();
  await world.sleep(3000);
  const old = leader()!;
  const [first, second] = cluster.workers.filter((worker) => worker !== old) as [Worker, Worker];
  startOn(stage, first, 24);
  await world.sleep(4000);
  demand(first.node?.whyNotReady() === null, 'replayed-on-other-version', () => `${first.node?.whyNotReady()}`);
  // The new worker may have caused one more state hash. After that, the idle log must not grow.
  const { tailIndex } = old.node!.status();
  await world.sleep(4000);
  demand(old.node!.status().tailIndex === tailIndex, 'idle-log-grows', () => `it ended at ${tailIndex}`);

  // The leader dies before its next state hash, and the new version is elected.
  await workload.propose(await cluster.connect('last'));
  second.process!.pause();
  cluster.kill(old);
  await world.until(5000, () => leader() === first);
  second.process!.resume();
  workload.write();
  await workload.demandWrites(5, PROGRESS);
  cluster.startAll();

  for (const nodeMajor of [24, 26])
    for (const worker of random.chance(0.5) ? cluster.workers : cluster.workers.toReversed()) {
      await world.sleep(random.integer(500, 4000));
      await cluster.stop(worker);
      startOn(stage, worker, nodeMajor);
      await workload.demandWrites(5, PROGRESS, 20_000);
    }
  await workload.check();
}

/** The only worker is killed, and comes back on another version. */
export async function divergedReplay(world: World): Promise<void> {
  const stage = await beginOnNode20(world, 1);
  const { cluster, workload } = stage;
  const worker = cluster.workers[0]!;
  const demandAlarm = async (code: string): Promise<void> =>
    demand((await cluster.alarms()).includes(code), 'silent-divergence', () => `\`check\` does not find ${code}`);
  /** Resolves with the entry that the error offers to skip. */
  const haltOn = async (nodeMajor: number): Promise<number> => {
    await workload.demandWrites(50, PROGRESS);
    await workload.rest();
    await world.sleep(3000);
    startOn(stage, worker, nodeMajor);
    const error = await readError(stage);
    const [, index] = /entries \d+ to \d+ .* skip --index (\d+)/.exec(error?.message ?? '') ?? [];
    demand(index !== undefined, 'silent-divergence', () => `a read gets ${error ?? 'an answer'}`);
    await demandAlarm('diverged-replay');
    demand(!(await snapshot(stage)), 'silent-divergence', () => 'the wrong state has become a snapshot');
    return Number(index);
  };

  // The way out that keeps every answer: back to the old version, and a planned stop.
  await haltOn(24);
  startOn(stage, worker, 20);
  await readError(stage);
  await cluster.stop(worker);
  startOn(stage, worker, 24);
  await workload.check();

  // The other way out skips the state hash. That gives up the earlier answers, and must cover all state hashes at once.
  workload.write();
  await cluster.operator.load('ops/operator/control/skip.js').skipEntry(cluster.contacts, await haltOn(26));
  workload.told.length = 0;
  workload.write();
  await workload.demandWrites(5, PROGRESS, 20_000);
  await workload.check();

  // No state hash covers this command, and only the snapshot says which version has answered it.
  await cluster.stop(worker);
  startOn(stage, worker, 26);
  await workload.propose(await cluster.connect('last'));
  startOn(stage, worker, 28);
  await world.until(5000, () => leads(worker), 10);
  demand(await snapshot(stage), PROGRESS, () => 'a new leader refuses a snapshot');
  await demandAlarm('unverified-replay');
}

/** The old version dies before its last command has a state hash, and then before the state hash has a snapshot. */
export async function uncheckedTail(world: World): Promise<void> {
  const stage = await beginOnNode20(world, 1);
  const { cluster, workload } = stage;
  const old = cluster.workers[0]!;
  const upgraded = cluster.addWorker();
  const client = await cluster.connect('last');
  await workload.rest();
  await world.sleep(3000);
  await snapshot(stage);

  await workload.propose(client);
  cluster.kill(old);
  startOn(stage, upgraded, 24);
  await world.until(5000, () => leads(upgraded) && upgraded.node!.status().answeringNodeMajor === 20, 50);
  cluster.startWorker(old);
  await world.sleep(15_000);
  demand(leads(old), 'answer-not-rebuilt', () => 'the version that knows the last answer does not lead');

  await workload.propose(client);
  await snapshot(stage);
  await world.until(5000, () => upgraded.node!.whyNotReady() !== null, 1);
  cluster.kill(old);
  await world.sleep(500);
  const why = `${upgraded.node!.whyNotReady()}`;
  demand(why.startsWith('HALTED: applying entries'), 'silent-divergence', () => `while it restarts, it says ${why}`);
  await world.sleep(5000);
  const error = await readError(stage);
  demand(error === null, 'state-not-rebuilt', () => `a snapshot has every command, but a read gets ${error}`);
  await workload.check();
}

/** The states differ, and no state hash shows it. The new version is in the zone that should lead. */
export async function hiddenDifference(world: World): Promise<void> {
  const stage = await beginOnNode20(world, 2, { isSilent: true, hasDigest: false });
  const { cluster, workload } = stage;
  const olds = [...cluster.workers];
  const demandOldState = async (when: string): Promise<void> => {
    await workload.rest();
    await world.sleep(5000);
    const state = await cluster.workers.find(leads)!.node!.read(Buffer.of(0));
    const changed = JSON.parse(Buffer.from(state).toString()).filter(([, version]: Line) => version !== 20);
    demand(changed.length === 0, 'silent-divergence', () => `${when}, ${changed.length} commands have another effect`);
  };
  const upgraded = cluster.addWorker();
  for (const worker of cluster.workers)
    worker.options = { zone: worker === upgraded ? 'near' : 'far', leaderZone: 'near' };
  for (const worker of olds) startOn(stage, worker, 20);
  await workload.demandWrites(5, PROGRESS);
  startOn(stage, upgraded, 24);
  const hasMoved = await world.until(10_000, () => leads(upgraded));
  demand(!hasMoved, 'replayed-on-other-version', () => 'the lead has gone to another version without a snapshot');
  await demandOldState('under the old leader');
  const taken = await upgraded.node!.takeSnapshot().catch(() => null);
  demand(taken === null, 'silent-divergence', () => 'the wrong state has become a snapshot');

  const [first, second] = (leads(olds[0]!) ? olds : olds.toReversed()) as [Worker, Worker];
  second.process!.pause();
  cluster.kill(first);
  await world.until(5000, () => leads(upgraded));
  second.process!.resume();
  await demandOldState('with an old worker left');

  await snapshot(stage);
  cluster.kill(second);
  await demandOldState('with only a snapshot left');
}

/** The only worker stops right after a command, and the archive is restored on another version. */
export async function restoredReplay(world: World): Promise<void> {
  const stage = await beginOnNode20(world, 1);
  const { cluster, workload } = stage;
  const worker = cluster.workers[0]!;
  await workload.rest();
  cluster.workerOptions = { archive: ARCHIVE };
  startOn(stage, worker, 20);
  await world.sleep(5000);
  await snapshot(stage);
  await world.sleep(30_000);
  await workload.propose(await cluster.connect('last'));
  await cluster.stop(worker);

  await restoreExport(stage, ARCHIVE.url);
  cluster.workerOptions = {};
  startOn(stage, worker, 24);
  cluster.startAll();
  const error = await readError(stage);
  demand(error?.code === 'HALTED', 'silent-divergence', () => `a read gets ${error ?? 'an answer'}`);
  world.nodeMajors.delete(worker.name);
  await workload.check();
}

/** `upgrade-code --replay` to code whose digest matches now, but differed at the earlier state hashes. */
export async function replayedCodeUpgrade(world: World): Promise<void> {
  const { cluster, workload } = await beginOnNode20(world, 2, { hasDigest: true });
  await workload.demandWrites(50, PROGRESS);
  const image = { ...cluster.image, digestFrom: workload.told.length };
  const { pathname } = cluster.workers.map((worker) => cluster.install(worker, image))[0]!;
  const { upgradeMachine } = cluster.operator.load('ops/operator/control/upgrade-code.js');
  const outcome = await upgradeMachine(cluster.contacts, pathname, true).catch(String);
  demand(typeof outcome !== 'string', PROGRESS, () => `${outcome}`);
  await workload.demandWrites(5, PROGRESS);
  await workload.check();
}
