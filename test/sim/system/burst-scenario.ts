/** Bursts of appends to named logs, with many commands in flight, while appends are refused and servers fail. */

import { NAMED_LOGS } from '../../../src/apps/logs/module.ts';
import type { ScriptoriumError } from '../../../src/index.ts';
import type { NamedLog } from '../../../src/logs.ts';
import { demand } from '../violation.ts';
import { start } from './archive-scenarios.ts';
import { Process } from './edges/process.ts';
import type { SystemMutant } from './mutants.ts';
import { disturb, PROGRESS, type Scene } from './stage.ts';
import type { World } from './world.ts';

const MACHINE = { ...NAMED_LOGS, module: new URL('file:///simulated/logs.js') };
const BURST_LENGTH = 30;
/** A record of this size travels in an out-of-line value. */
const LARGE_BYTES = 17_000;
const HOLE = 'hole-in-burst';

type Outcome = number | ScriptoriumError;

/** Appends records that begin with 1, 2, 3 and so on, without awaiting them. Stops when it learns of a failure. */
async function burst({ world, random }: Scene, log: NamedLog, fault: (() => void) | null): Promise<Outcome[]> {
  const calls: Promise<Outcome>[] = [];
  const unlucky = random.integer(BURST_LENGTH / 2, BURST_LENGTH);
  let hasFailed = false;
  for (let number = 1; number <= BURST_LENGTH && !hasFailed; number++) {
    const record = Buffer.alloc(number === 1 || random.chance(0.2) ? LARGE_BYTES : 10, number);
    if (number === unlucky) fault?.();
    const call = log.append(record, number === unlucky && fault === null ? { at: 1000 } : {});
    calls.push(
      call.catch((error: ScriptoriumError) => {
        hasFailed = true;
        return error;
      }),
    );
    await world.sleep(random.pick([0.1, 0.3, 1]));
  }
  return await Promise.all(calls);
}

async function check(log: NamedLog, outcomes: readonly Outcome[]): Promise<void> {
  let count = 0;
  for await (const { index, bytes } of log.read()) {
    demand(bytes[0] === index, HOLE, () => `${log.name} has record ${bytes[0]} at index ${index}`);
    count = index;
  }
  for (const [position, outcome] of outcomes.entries()) {
    const isStored = position < count;
    const isTrue =
      typeof outcome === 'number' ? isStored && outcome === position + 1 : !isStored || outcome.outcome === 'unknown';
    demand(isTrue, 'append-answer-wrong', () => `${log.name} has ${count} records; append ${position + 1}: ${outcome}`);
  }
}

export async function bursts(world: World): Promise<void> {
  const scene = await start(world, (cluster) => {
    cluster.workerOptions = { machine: MACHINE };
  });
  const { cluster, random } = scene;
  const process = new Process(world, 'writer');
  const client = await cluster.connect(process);
  const { NamedLogs } = process.load('logs.js');
  const logs = new NamedLogs(client, { deadlineMillis: random.pick([1000, 20_000]) });
  const patient = new NamedLogs(client, { deadlineMillis: 90_000 });
  const killWorkers = async (): Promise<void> => {
    for (const worker of cluster.workers) cluster.kill(worker);
    await world.sleep(random.integer(0, 1500));
    cluster.startAll();
  };
  const all: Outcome[][] = [];
  for (const fault of [async () => {}, null, killWorkers, () => disturb(scene), null, killWorkers]) {
    await patient.log('ready').append(Buffer.of(1));
    let ended = Promise.resolve();
    const begin = (): void => {
      if (fault !== null) ended = fault();
    };
    all.push(await burst(scene, logs.log(`burst-${all.length}`), fault && begin));
    await ended;
  }
  demand(all[0]?.at(-1) === BURST_LENGTH, PROGRESS, () => `a burst without faults ends with ${all[0]?.at(-1)}`);
  for (const [number, outcomes] of all.entries()) await check(patient.log(`burst-${number}`), outcomes);
}

const mutant = (name: string, find: string, replace: string): SystemMutant => ({
  name,
  scenario: 'bursts',
  caughtBy: HOLE,
  seed: 1,
  patches: [{ file: 'apps/logs/state/lanes.js', find, replace }],
});

export const BURST_MUTANTS: readonly SystemMutant[] = [
  mutant('every sequence mark is accepted', 'sequence !== 1 &&', 'false &&'),
  mutant('a lane goes on behind a refusal', 'answer.status !== STATUS.done', 'false'),
];
