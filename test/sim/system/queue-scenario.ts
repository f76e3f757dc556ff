/**
 * A job queue on named logs, whose consumers are processes that are killed or closed. The cluster begins with the oldest
 * version of the named logs, and is upgraded while records wait for their retry.
 */

import { NAMED_LOGS } from '../../../src/apps/logs/module.ts';
import type { GroupOptions, Message, WorkOptions } from '../../../src/logs.ts';
import { demand } from '../violation.ts';
import { start } from './archive-scenarios.ts';
import { Process } from './edges/process.ts';
import { rebuildFromSnapshot } from './epoch-scenarios.ts';
import type { SystemMutant } from './mutants.ts';
import { disturb, PROGRESS, type Scene } from './stage.ts';
import type { World } from './world.ts';

const LONG_DEADLINE = { deadlineMillis: 60_000 };
const HOUR_MILLIS = 3_600_000;
const ACK_MILLIS = 4000;
const CONCURRENCY = 8;
const MACHINE = { ...NAMED_LOGS, module: new URL('file:///simulated/logs.js') };

async function connect({ world, cluster }: Scene, name: string) {
  const process = new Process(world, name);
  const client = await cluster.connect(process);
  const logs = new (process.load('logs.js').NamedLogs)(client, LONG_DEADLINE);
  return { process, client, logs };
}

/** Appends `count` jobs to the log `name`, and creates its group. */
async function queueOf(scene: Scene, name: string, count: number, settings: GroupOptions) {
  const { logs } = await connect(scene, `producer of ${name}`);
  await logs.log(name).appendBatch(Array.from({ length: count }, () => Buffer.from('job')));
  const group = logs.log(name).group('g', { ackMillis: ACK_MILLIS, ...settings });
  await group.create();
  let consumers = 0;
  return {
    group,
    async startConsumer(handler: (message: Message, process: Process) => unknown, options: WorkOptions = {}) {
      const consumer = await connect(scene, `consumer ${++consumers} of ${name}`);
      const all = { concurrency: CONCURRENCY, onError: () => {}, ...options };
      scene.world.spawn(() =>
        consumer.logs
          .log(name)
          .group('g')
          .work((message) => handler(message, consumer.process), all),
      );
      return consumer;
    },
  };
}

const forever = (): Promise<never> => new Promise(() => {});

/** More jobs fail than `maxPending` allows. They must not hold up the last job, and must all come again. */
async function failingJobs(scene: Scene): Promise<void> {
  const { world, cluster } = scene;
  const count = 30;
  const { group, startConsumer } = await queueOf(scene, 'failing', count, { maxPending: 10 });
  const seen: number[] = [];
  const consumer = await startConsumer(
    ({ index }) => {
      seen.push(index);
      if (index < count) throw new Error('the job has failed');
    },
    { backoffMillis: HOUR_MILLIS },
  );
  demand(await world.until(30_000, () => seen.length >= 10), PROGRESS, () => `${seen.length} jobs were handled`);
  cluster.workerOptions = { machine: MACHINE };
  for (const worker of cluster.workers) {
    await cluster.stop(worker);
    cluster.startWorker(worker);
    await world.sleep(1000);
  }
  demand(await world.until(60_000, () => seen.includes(count)), 'new-job-held-up', () => `handled: ${seen}`);
  await disturb(scene);
  await rebuildFromSnapshot(scene);
  const isLeft = async () => (await group.status())?.lag === count - 1;
  demand(await world.until(30_000, isLeft), 'job-lost', () => 'the group does not have all failed jobs');
  consumer.process.kill();
}

/** A consumer is killed, and then another is closed. Both times its jobs must go on side by side in the next one. */
async function lostConsumers(scene: Scene): Promise<void> {
  const { world } = scene;
  const settings = { maxDeliveries: 1, deadLetter: 'lost-letters' };
  const { startConsumer } = await queueOf(scene, 'lost', CONCURRENCY, settings);
  const takeOver = async (millis: number, deliveries: number, invariant: string) => {
    const running: number[] = [];
    const consumer = await startConsumer((message) => running.push(message.deliveries) && forever());
    await world.until(millis, () => running.length === CONCURRENCY);
    const isRight = running.length === CONCURRENCY && running.every((found) => found === deliveries);
    demand(isRight, invariant, () => `the deliveries that run are ${running}`);
    return consumer;
  };
  (await takeOver(30_000, 1, PROGRESS)).process.kill();
  await (await takeOver(ACK_MILLIS + 2000, 2, 'crash-slows-queue')).client.close();
  (await takeOver(ACK_MILLIS / 2, 2, 'stop-costs-delivery')).process.kill();
}

/** One job kills each process that runs it. It must become the only dead letter, and all others must be done. */
async function killingJob(scene: Scene): Promise<void> {
  const { world, random } = scene;
  const count = 20;
  const killer = random.integer(1, count);
  const settings = { maxDeliveries: random.integer(1, 3), deadLetter: 'killing-letters' };
  const { group, startConsumer } = await queueOf(scene, 'killing', count, settings);
  const done = new Set<number>();
  const handle = async ({ index }: Message, process: Process): Promise<void> => {
    await process.later(index === killer ? 100 : random.integer(200, 800), () => {});
    if (index !== killer) return void done.add(index);
    process.kill();
    world.spawn(() => startConsumer(handle));
  };
  for (let left = random.integer(1, 2); left > 0; left--) await startConsumer(handle);
  const isOver = await world.until(20 * ACK_MILLIS, async () => (await group.status())?.lag === 0, 1000);
  demand(isOver, 'killing-job-never-ends', () => `${done.size} jobs are done`);
  const letters: number[] = [];
  for await (const { index } of group.deadLetters()) letters.push(index);
  demand(`${letters}` === `${killer}`, 'innocent-dead-letter', () => `${killer} kills, and the letters are ${letters}`);
  demand(done.size === count - 1, 'job-lost', () => `${done.size} jobs are done`);
}

export async function jobQueue(world: World): Promise<void> {
  const scene = await start(world, (cluster) => {
    cluster.workerOptions = { machine: { ...MACHINE, version: MACHINE.oldestVersion } };
  });
  await failingJobs(scene);
  await lostConsumers(scene);
  await killingJob(scene);
}

const BLAME = 'apps/logs/state/blame.js';
const GROUP = 'apps/logs/state/group.js';

const mutant = (name: string, caughtBy: string, file: string, find: string, replace: string): SystemMutant => ({
  name,
  scenario: 'jobQueue',
  caughtBy,
  seed: 1,
  patches: [{ file, find, replace }],
});

export const QUEUE_MUTANTS: readonly SystemMutant[] = [
  mutant('waiting records count towards maxPending', 'new-job-held-up', GROUP, 'maxPending === 1 ||', 'true ||'),
  mutant(
    'a restore forgets the waiting records',
    'job-lost',
    GROUP,
    'this.#waiting.add(row);',
    'if (row.index >= 2) this.#waiting.add(row);',
  ),
  mutant(
    'one silence makes a suspect',
    'crash-slows-queue',
    BLAME,
    'silences + Number(token !== 0)',
    'silences + 2 * Number(token !== 0)',
  ),
  mutant(
    'a closing client gives nothing back',
    'stop-costs-delivery',
    'apps/logs/client/work.js',
    'job.givenBack = job.reservation.cancel()',
    'job.givenBack = Promise.resolve()',
  ),
  mutant(
    'a suspect claims to run alone in a crowd',
    'innocent-dead-letter',
    'apps/logs/client/work.js',
    'place.limit > 1',
    '!isSuspect(reservation.silences)',
  ),
  mutant(
    'every silence is excused',
    'killing-job-never-ends',
    BLAME,
    'isShared ? deliveries - excused - 1 : deliveries',
    '0',
  ),
];
