/**
 * R8: the leader pauses again and again, as it would under a garbage collector or in a virtual machine. Each pause is
 * shorter than the leader's election timeout, so the leader must keep its term. Two things make that hard: the scribes'
 * own timeout is shorter than the leader's heartbeat interval, and restarted workers look for a leader at once.
 */
import { Clients } from '../clients.ts';
import type { Cores } from '../cores.ts';
import type { Mutant } from '../mutants/mutant.ts';
import { calm, pass, playScene, type Scene } from '../scene.ts';
import { demand } from '../violation.ts';
import type { World } from '../world.ts';

const HEARTBEAT_MILLIS = 400;
const TIMEOUT_MILLIS = 2000;
const PAUSES = 8;
/** The election timeout less one heartbeat interval, with a margin for clocks that differ by a tenth. */
const LONGEST_PAUSE_MILLIS = 0.9 * (TIMEOUT_MILLIS - HEARTBEAT_MILLIS);

const timing = {
  heartbeatMillis: HEARTBEAT_MILLIS,
  electionTimeoutMinMillis: TIMEOUT_MILLIS,
  electionTimeoutMaxMillis: 2 * TIMEOUT_MILLIS,
};
const adapt = calm({ workers: 3, clients: 2, thinkMillis: 20, scribeTimeoutMillis: 150 }, timing);

/** The outcome is the number of operations that were executed. */
export const runPauses = (seed: number, cores: Cores): Scene<number> => playScene(seed, cores, adapt, play);

function play(world: World): number {
  world.startAll();
  pass(world, 3 * TIMEOUT_MILLIS);
  const leader = world.leader;
  demand(leader !== null, 'no-leader-in-quiet', () => 'three election time-outs');
  const { term } = leader.core;
  const clients = new Clients(world);
  const learners = world.workers.filter(({ process }) => process !== leader);
  for (let pause = 0; pause < PAUSES; pause++) {
    leader.pause();
    const millis = world.random.integer(500, LONGEST_PAUSE_MILLIS);
    pass(world, millis / 2);
    const site = world.random.pick(learners);
    world.stopWorker(site, false);
    world.startWorker(site);
    pass(world, millis / 2);
    leader.resume();
    pass(world, 2 * HEARTBEAT_MILLIS);
    const leads = world.leader === leader && leader.core.term === term;
    demand(leads, 'leader-lost-in-pause', () => `${leader.site} of term ${term} after a pause of ${millis} ms`);
  }
  clients.stop();
  pass(world, TIMEOUT_MILLIS);
  world.operations.check(world.rules.ghost.nodes);
  return world.operations.executed.length;
}

export const PAUSE_MUTANTS: readonly Mutant[] = [
  {
    name: 'a scribe counts a leader as live by its own settings alone',
    rule: 'R8',
    caughtBy: 'leader-lost-in-pause',
    patches: [
      {
        file: 'core/scribe/current-leader.js',
        find: 'Math.max(this.#leaderTimeoutMillis, Math.min(leaderTimeoutMillis, MAX_LEADER_TIMEOUT_MILLIS))',
        replace: 'this.#leaderTimeoutMillis',
      },
    ],
    run: runPauses,
  },
];
