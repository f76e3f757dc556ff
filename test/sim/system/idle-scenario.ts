/** The jobs of an idle worker rest, which must save wake-ups of its thread, and must not delay what an event calls for. */
import { demand } from '../violation.ts';
import { start } from './archive-scenarios.ts';
import type { Cluster } from './cluster.ts';
import type { SystemMutant } from './mutants.ts';
import { PROGRESS } from './stage.ts';
import type { World } from './world.ts';

/** After this long, the start is over and every job rests. */
const SETTLE_MILLIS = 70_000;
const COUNTED_SECONDS = 20;
/** The sweep of the links needs two. A few rare timers have deadlines of their own. */
const MAX_TIMERS_A_SECOND = 2.5;
/** A lost scribe is logged once it has been missing for a second, at polls that are half a second apart. */
const MAX_REPORT_MILLIS = 2200;

function withoutArchive(cluster: Cluster): void {
  cluster.workerOptions = {};
}

export async function idleWorkers(world: World): Promise<void> {
  const { cluster, random } = await start(world, withoutArchive, 2);
  await world.sleep(SETTLE_MILLIS);
  const learner = cluster.workers.find(({ node }) => node?.status().role === 'learner');
  demand(learner !== undefined && learner.node!.whyNotReady() === null, PROGRESS, () => 'no learner is ready');
  const { name, process } = learner!;
  const before = process!.firedTimers;
  await world.sleep(COUNTED_SECONDS * 1000);
  const rate = (process!.firedTimers - before) / COUNTED_SECONDS;
  demand(rate <= MAX_TIMERS_A_SECOND, 'idle-worker-awake', () => `${name} has ${rate} timers a second`);

  for (const scribe of cluster.scribes) {
    const from = world.trace.length;
    cluster.kill(scribe);
    await world.sleep(MAX_REPORT_MILLIS);
    const isReported = world.trace.slice(from).some((line) => line.includes(`${name} warn: scribe lost`));
    demand(isReported, 'wake-up-lost', () => `${name} has not logged the loss of ${scribe.name}`);
    cluster.startScribe(scribe);
    await world.sleep(random.integer(15_000, 25_000));
  }
}

const mutant = (name: string, caughtBy: string, ...patches: SystemMutant['patches']): SystemMutant => ({
  name,
  scenario: 'idleWorkers',
  caughtBy,
  seed: 1,
  patches,
});

export const IDLE_MUTANTS: readonly SystemMutant[] = [
  mutant('the driver takes a closed link for a heartbeat, and wakes no job', 'wake-up-lost', {
    file: 'node/worker/driver.js',
    find: '!isHeartbeat(event, this.#core)',
    replace: 'false',
  }),
  mutant('a resting job sleeps on after an event', 'wake-up-lost', {
    file: 'base/periodic-task.js',
    find: 'if (this.#isResting)',
    replace: 'if (false)',
  }),
  mutant("a heartbeat does not put off a learner's timer", 'idle-worker-awake', {
    file: 'node/worker/driver.js',
    find: 'this.#timer.moveTo(',
    replace: 'this.#timer.want(',
  }),
  mutant('each job has a timer of its own', 'idle-worker-awake', {
    file: 'base/scheduler.js',
    find: 'gridMillis === undefined',
    replace: 'true',
  }),
];
