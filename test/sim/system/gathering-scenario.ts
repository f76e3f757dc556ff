/** The leader gathers the log for learners, which must neither delay a waiting reader nor make a read stale. */
import { demand } from '../violation.ts';
import { start } from './archive-scenarios.ts';
import type { Worker } from './cluster.ts';
import type { SystemMutant } from './mutants.ts';
import { PROGRESS } from './stage.ts';
import type { World } from './world.ts';

const ROUNDS = 16;
/** Longer than a learner stays urgent. */
const PAUSE_MILLIS = 1500;
/** Half of the mean delay of a gathered record, and more than the slowest link takes. */
const MAX_MEAN_DELAY_MILLIS = 5;
/** More than the gathering and the slowest link take, and a fifth of the time between two heartbeats. */
const MAX_GATHERED_MILLIS = 40;

export async function gatheredLog(world: World): Promise<void> {
  const { cluster, random } = await start(
    world,
    (it) => {
      it.workerOptions = { machine: it.operator.load('logs.js').NAMED_LOGS };
    },
    3,
  );
  const withRole = (role: string): Worker[] => cluster.workers.filter(({ node }) => node?.status().role === role);
  const hasFormed = await world.until(
    30_000,
    () => withRole('leader').length === 1 && withRole('learner').length === 2,
  );
  demand(hasFormed, PROGRESS, () => 'three workers have no leader');
  const [leader, watched, unwatched] = [...withRole('leader'), ...withRole('learner')] as [Worker, Worker, Worker];
  const logOn = ({ process, node }: Worker, name: string) => new (process!.load('logs.js').NamedLogs)(node!).log(name);
  const [busy, rare] = [logOn(leader, 'busy'), logOn(leader, 'rare')];
  const followed = logOn(watched, 'rare').follow();
  const appliedBy = ({ node }: Worker): number => node!.status().appliedIndex;
  let delayMillis = 0;
  for (let round = 1; round <= ROUNDS; round++) {
    const arrival = followed.next().then(() => world.schedule.now);
    await world.sleep(PAUSE_MILLIS);
    for (let left = random.integer(5, 15); left > 0; left--) await busy.append(Buffer.of(left));
    await rare.append(Buffer.of(round));
    const [acknowledgedAt, applied] = [world.schedule.now, appliedBy(leader)];
    if (round % 2 === 0) {
      const { lastIndex } = await logOn(unwatched, 'rare').status();
      demand(lastIndex === round, 'stale-read', () => `a learner knows ${lastIndex} of ${round} records`);
    } else {
      await world.sleep(MAX_GATHERED_MILLIS);
      demand(appliedBy(unwatched) >= applied, 'gathered-log-forgotten', () => `entry ${applied} is still gathered`);
    }
    delayMillis += Math.max(0, (await arrival) - acknowledgedAt);
  }
  const mean = delayMillis / ROUNDS;
  demand(mean < MAX_MEAN_DELAY_MILLIS, 'waiting-reader-delayed', () => `a follower gets a record after ${mean} ms`);
}

const mutant = (name: string, caughtBy: string, ...patches: SystemMutant['patches']): SystemMutant => ({
  name,
  scenario: 'gatheredLog',
  caughtBy,
  seed: 1,
  patches,
});

export const GATHERING_MUTANTS: readonly SystemMutant[] = [
  mutant('a learner does not say that a reader waits', 'waiting-reader-delayed', {
    file: 'node/worker/driver.js',
    find: 'this.#stayUrgent(now);',
    replace: '',
  }),
  mutant('no timer wakes the leader for the gathered batches', 'gathered-log-forgotten', {
    file: 'core/worker/leadership.js',
    find: 'this.#followers.releaseAt, ',
    replace: '',
  }),
  mutant(
    'a learner answers a read before it has the gathered batches',
    'stale-read',
    { file: 'core/worker/leadership.js', find: 'this.#followers.hurry(from);', replace: ';' },
    {
      file: 'node/worker/driver.js',
      find: 'this.applier.query(index, ...read)',
      replace: 'this.applier.query(0, ...read)',
    },
  ),
];
