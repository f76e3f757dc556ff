/** Node.js is upgraded under a state machine that computes every command differently on each version. */
import type { ScriptoriumError } from '../../../src/index.ts';
import { demand } from '../violation.ts';
import type { Worker } from './cluster.ts';
import { begin, PROGRESS, type Stage, snapshot } from './stage.ts';
import type { World } from './world.ts';

/** Small commands, so that there are no snapshots but those of the upgrade. */
async function beginOnNode20(world: World, workers: number): Promise<Stage> {
  const stage = await begin(world, { dependsOnNode: true, ballastBytes: 0 }, workers);
  stage.witness.commandBytes = 8;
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

/** Rolling, under load. */
export async function nodeUpgrade(world: World): Promise<void> {
  const stage = await beginOnNode20(world, 3);
  const { cluster, witness, random } = stage;
  const leader = (): Worker | undefined => cluster.workers.find(({ node }) => node?.status().role === 'leader');

  await witness.rest();
  await world.sleep(3000);
  const old = leader()!;
  const [first, second] = cluster.workers.filter((worker) => worker !== old) as [Worker, Worker];
  const { tailIndex } = old.node!.status();
  startOn(stage, first, 24);
  await world.sleep(4000);
  demand(first.node?.whyNotReady() === null, 'replayed-on-other-version', () => `${first.node?.whyNotReady()}`);
  demand(old.node!.status().tailIndex === tailIndex, 'idle-log-grows', () => `it ended at ${tailIndex}`);

  // The leader dies before its next checkpoint, and the new version is elected.
  await witness.propose(await cluster.connect('last'));
  second.process!.pause();
  cluster.kill(old);
  await world.until(5000, () => leader() === first);
  second.process!.resume();
  witness.write();
  await witness.demandWrites(5, PROGRESS);
  cluster.startAll();

  for (const nodeMajor of [24, 26])
    for (const worker of random.chance(0.5) ? cluster.workers : cluster.workers.toReversed()) {
      await world.sleep(random.integer(500, 4000));
      await cluster.stop(worker);
      startOn(stage, worker, nodeMajor);
      await witness.demandWrites(5, PROGRESS, 20_000);
    }
  await witness.judge();
}

/** The only worker is killed, and comes back on another version. */
export async function divergedReplay(world: World): Promise<void> {
  const stage = await beginOnNode20(world, 1);
  const { cluster, witness } = stage;
  const worker = cluster.workers[0]!;
  const demandFinding = async (code: string): Promise<void> =>
    demand((await cluster.findings()).includes(code), 'silent-divergence', () => `\`check\` does not find ${code}`);
  /** Resolves with the entry that the error offers to skip. */
  const haltOn = async (nodeMajor: number): Promise<number> => {
    await witness.demandWrites(50, PROGRESS);
    await witness.rest();
    await world.sleep(3000);
    startOn(stage, worker, nodeMajor);
    const error = await readError(stage);
    const [, index] = /entries \d+ to \d+ .* skip --index (\d+)/.exec(error?.message ?? '') ?? [];
    demand(index !== undefined, 'silent-divergence', () => `a read gets ${error ?? 'an answer'}`);
    await demandFinding('diverged-replay');
    demand(!(await snapshot(stage)), 'silent-divergence', () => 'the wrong state has become a snapshot');
    return Number(index);
  };

  // The way out that keeps every answer: back to the old version, and a planned stop.
  await haltOn(24);
  startOn(stage, worker, 20);
  await readError(stage);
  await cluster.stop(worker);
  startOn(stage, worker, 24);
  await witness.judge();

  // The other one gives them up, once and for all checkpoints.
  witness.write();
  await cluster.operator.load('ops/operator/control/skip.js').skipEntry(cluster.contacts, await haltOn(26));
  witness.told.length = 0;
  witness.write();
  await witness.demandWrites(5, PROGRESS, 20_000);
  await witness.judge();

  // No checkpoint covers this command, and only the snapshot says which version has answered it.
  await cluster.stop(worker);
  startOn(stage, worker, 26);
  await witness.propose(await cluster.connect('last'));
  startOn(stage, worker, 28);
  await world.sleep(5000);
  await demandFinding('unverified-replay');
}
