/** A scenario for timers that throw, and for the events that a typed state machine emits. */
import { demand } from '../violation.ts';
import { start } from './archive-scenarios.ts';
import { ALARMS, type alarmsIn } from './edges/alarms.ts';
import { Process } from './edges/process.ts';
import { rebuildFromSnapshot } from './epoch-scenarios.ts';
import type { SystemMutant } from './mutants.ts';
import { disturb } from './stage.ts';
import type { World } from './world.ts';

const LONG = { deadlineMillis: 60_000 };

/**
 * Four timers keep throwing amid faults. One is cancelled and one dropped. After a fix, the other two must fire once
 * each.
 */
export async function failingTimers(world: World): Promise<void> {
  const scene = await start(world, (cluster) => {
    cluster.workerOptions = { machine: ALARMS };
  });
  const user = new Process(world, 'user');
  const client = await scene.cluster.connect(user);
  const { commands, failedTimers, logs } = user.load('machine.js').machineClient<ReturnType<typeof alarmsIn>>(client);
  const failed = async (): Promise<string> => {
    let found = '';
    for await (const { id, error } of failedTimers.list(LONG)) found += error.includes('jammed') ? id : '?';
    return found;
  };

  await commands.jam(undefined, LONG);
  await commands.count(undefined, LONG);
  await disturb(scene);
  await rebuildFromSnapshot(scene);
  const found = await failed();
  demand(found === 'abcd', 'timer-lost', () => `failed: ${found}`);
  await logs
    .log('chimes')
    .append(Buffer.from('x'))
    .catch(() => {});
  await failedTimers.drop([1], LONG);
  await commands.unjam(undefined, LONG);
  await Promise.all([failedTimers.retry([0, 1, 2], LONG), disturb(scene)]);
  demand(await world.until(120_000, async () => (await failed()) === '', 1000), 'timer-lost', () => 'one still fails');
  const chimes: string[] = [];
  for await (const { bytes } of logs.log('chimes').read()) chimes.push(Buffer.from(bytes).toString());
  demand(chimes.sort().join('') === 'cd', 'wrong-events', () => `events: ${chimes}`);
}

const TIMERS = 'apps/typed/timers/table.js';
const inScenario = { scenario: 'failingTimers', caughtBy: 'wrong-events', seed: 1 } as const;

export const TIMER_MUTANTS: readonly SystemMutant[] = [
  {
    name: 'a timer that throws is forgotten',
    ...inScenario,
    caughtBy: 'timer-lost',
    patches: [{ file: TIMERS, find: 'this.#fail(timer, error', replace: 'void (timer, error' }],
  },
  {
    name: 'a timer that has thrown cannot be cancelled',
    ...inScenario,
    patches: [{ file: TIMERS, find: 'this.#byId.has(id)', replace: 'this.#byId.get(id)?.failure === null' }],
  },
  {
    name: 'a client can forge an event',
    ...inScenario,
    patches: [{ file: 'apps/logs/state/table.js', find: 'found.isOwned', replace: 'false' }],
  },
];
