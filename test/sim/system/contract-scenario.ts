/** The contract of `Log` (../../contract/model.ts) on a named log, while servers crash and the network fails. */
import { Breach, Model } from '../../contract/model.ts';
import { demand } from '../violation.ts';
import { start } from './archive-scenarios.ts';
import { Process } from './edges/process.ts';
import { rebuildFromSnapshot } from './epoch-scenarios.ts';
import type { SystemMutant } from './mutants.ts';
import { disturb } from './stage.ts';
import type { World } from './world.ts';

const ROUNDS = 6;
const MAX_ENTRY_BYTES = 64 * 1024;

export async function logContract(world: World): Promise<void> {
  const scene = await start(world, (cluster) => {
    const flushing = { flushBytes: 64 * 1024, flushMillis: 500 };
    cluster.workerOptions = { machine: cluster.operator.load('logs.js').NAMED_LOGS, flushing };
  });
  const { random, cluster } = scene;
  const user = new Process(world, 'user');
  const logs = new (user.load('logs.js').NamedLogs)(await cluster.connect(user), { deadlineMillis: 120_000 });
  const model = new Model(random.fork(), MAX_ENTRY_BYTES);
  const exercise = (): Promise<void> =>
    model.exercise(logs.log('contract'), 20).catch((error) => {
      demand(!(error instanceof Breach), 'log-contract', () => error.message);
      throw error;
    });
  for (let round = 0; round < ROUNDS; round++) {
    const fault = world
      .sleep(random.integer(0, 100))
      .then(() => (random.chance(0.2) ? rebuildFromSnapshot : disturb)(scene));
    await Promise.all([exercise(), fault]);
  }
}

const mutant = (name: string, find: string, replace: string): SystemMutant => ({
  name,
  scenario: 'logContract',
  caughtBy: 'log-contract',
  seed: 1,
  patches: [{ file: 'apps/logs/state/hidden-logs.js', find, replace }],
});

export const CONTRACT_MUTANTS: readonly SystemMutant[] = [
  mutant(
    'a snapshot drops a record that it does not cover',
    'logs.trim(name, firstIndex - 1);',
    'logs.trim(name, firstIndex);',
  ),
  mutant('a snapshot is not marked as complete', 'logs.close(pieces);', ''),
];
