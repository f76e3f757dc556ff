/**
 * Three scenarios in an otherwise quiet cluster: all workers have the same election timeout (P12), a process is in a
 * crash loop (P22), and links are cut one by one and healed in another order (P11). The simulator checks its invariants
 * throughout. The scenarios measure how soon a leader is elected, and how far the terms rise.
 */

import { Clients } from '../clients.ts';
import type { Cores } from '../cores.ts';
import type { Plan } from '../plan.ts';
import { even, pass } from '../scene.ts';
import { demand } from '../violation.ts';
import { World } from '../world.ts';

/** The latency in one direction. */
const NETWORK = { fromMillis: 1, toMillis: 3 };
const GIVE_UP_MILLIS = 30_000;

const quiet = (workers: number, clients: number, timeouts: Partial<Plan['worker']> = {}) =>
  even({ workers, clients, network: NETWORK, thinkMillis: 15 }, timeouts);

function started(seed: number, cores: Cores, adapt: (plan: Plan) => Plan): World {
  const world = new World(seed, cores, null, adapt);
  world.startAll();
  demand(
    pass(world, GIVE_UP_MILLIS, () => world.leader?.core.canPropose === true),
    'no-leader-after-heal',
    () => 'at the start',
  );
  return world;
}

/** Cuts or heals both directions between `site` and each of `others`. */
function separate({ network }: World, site: string, others: readonly string[], how: 'cut' | 'heal'): void {
  for (const other of others) {
    if (other === site) continue;
    network[how](site, other);
    network[how](other, site);
  }
}

const sitesOf = (world: World): readonly string[] => [
  ...world.scribes.map(({ scribeId }) => scribeId),
  ...world.workers.map(({ workerId }) => workerId),
];

/**
 * P12: cuts off the leader of a cluster with `workers` other workers, whose election timeouts are all the same. Returns
 * the milliseconds until another worker leads.
 */
export function contest(seed: number, workers: number, timeoutMillis: number, cores: Cores): number {
  const alike = { electionTimeoutMinMillis: timeoutMillis, electionTimeoutMaxMillis: timeoutMillis };
  const world = started(seed, cores, quiet(workers + 1, 0, alike));
  pass(world, 500 + 50 * world.random.next());
  const lost = world.leader;
  if (lost === null) return GIVE_UP_MILLIS;
  const { term } = lost.core;
  const from = world.schedule.now;
  separate(world, lost.site, sitesOf(world), 'cut');
  pass(world, GIVE_UP_MILLIS, () => (world.leader?.core.term ?? 0) > term);
  return world.schedule.now - from;
}

export interface Loop {
  /** Terms that began while the process crashed and started. */
  readonly terms: number;
  /** The operations that were acknowledged in each second of the loop. */
  readonly writesBySecond: readonly number[];
}

/** P22: crashes and restarts one process every `everyMillis`. The process is the first leader, or a scribe. */
export function restartLoop(
  seed: number,
  what: 'leader' | 'scribe',
  everyMillis: number,
  seconds: number,
  cores: Cores,
): Loop {
  const world = started(seed, cores, quiet(3, 4));
  new Clients(world);
  pass(world, 1000);
  const worker = world.workers.find(({ process }) => process !== null && process === world.leader);
  const scribe = world.scribes[0];
  if (worker === undefined || scribe === undefined) throw new Error('nobody leads');
  let over = false;
  const crash = (): void => {
    if (over) return;
    if (what === 'leader') {
      world.stopWorker(worker, false);
      world.startWorker(worker);
    } else {
      scribe.process?.crash(false);
      world.startScribe(scribe);
    }
    world.schedule.after(everyMillis, crash);
  };
  const termNow = (): number => Math.max(...world.scribes.map(({ disk }) => disk.image.hardState.term));
  const before = termNow();
  crash();
  const writesBySecond: number[] = [];
  for (let second = 0; second < seconds; second++) {
    const executed = world.operations.executed.length;
    pass(world, 1000);
    writesBySecond.push(world.operations.executed.length - executed);
  }
  over = true;
  return { terms: termNow() - before, writesBySecond };
}

/**
 * P11: cuts off random sites one after another, and reconnects them in another order, `rounds` times. Afterwards a
 * write must be acknowledged as soon as after any other fault.
 */
export function swizzle(seed: number, rounds: number, cores: Cores): void {
  const world = started(seed, cores, quiet(3, 4));
  const clients = new Clients(world);
  const { random } = world;
  for (let round = 0; round < rounds; round++) {
    const clogged = [...random.subset(sitesOf(world), 0.5)];
    for (const site of clogged) {
      separate(world, site, sitesOf(world), 'cut');
      pass(world, random.integer(5, 300));
    }
    while (clogged.length > 0) {
      const [site] = clogged.splice(random.integer(0, clogged.length), 1);
      separate(world, site as string, sitesOf(world), 'heal');
      for (const other of clogged) separate(world, other, sitesOf(world), 'cut'); // still clogged towards everybody
      pass(world, random.integer(5, 300));
    }
  }
  world.network.healAll();
  let written = false;
  clients.writeUntilExecuted(() => {
    written = true;
  });
  demand(
    pass(world, 15 * world.plan.worker.electionTimeoutMaxMillis, () => written),
    'no-write-after-heal',
    () => `seed ${seed}`,
  );
  clients.stop();
  pass(world, 2000);
  world.operations.check(world.rules.ghost.nodes);
}
