/** A busy leader takes every snapshot of a small byte-level state without rebuilding that state, even the first. */
import { demand } from '../violation.ts';
import type { SystemMutant } from './mutants.ts';
import { begin, PROGRESS } from './stage.ts';
import type { World } from './world.ts';

/** With these commands, the load is about 10 MiB a second. */
const COMMAND_BYTES = 512 * 1024;
/** With this threshold, the first snapshot is due early, after 4 MiB. */
const SNAPSHOT_LOG_BYTES = 32 * 1024 * 1024;

export async function busySmallState(world: World): Promise<void> {
  const { workload } = await begin(world, { ballastBytes: 0 }, 1, (cluster) => {
    cluster.workerOptions = { snapshotLogBytes: SNAPSHOT_LOG_BYTES };
  });
  workload.commandBytes = COMMAND_BYTES;
  const stored = (): string | undefined => world.trace.find((line) => line.includes('a snapshot was stored'));
  demand(await world.until(20_000, () => stored() !== undefined), PROGRESS, () => 'no snapshot');
  demand(stored()?.includes('"isRebuilt":false') === true, 'small-state-rebuilt', () => `${stored()}`);
  await workload.check();
}

export const SMALL_STATE_MUTANTS: readonly SystemMutant[] = [
  {
    name: 'the first snapshot of a small state is rebuilt',
    scenario: 'busySmallState',
    seed: 1,
    caughtBy: 'small-state-rebuilt',
    patches: [{ file: 'node/worker/snapshots/scheduler.js', find: 'this.#covered === 0 ||', replace: '' }],
  },
];
