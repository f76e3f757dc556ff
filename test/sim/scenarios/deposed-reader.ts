/**
 * A leader with a lease (R22) is cut off, and keeps getting reads. Another worker is elected as soon as the scribes
 * allow, and writes. The old leader must never answer with stale data, which the invariant `stale-read` checks.
 *
 * Random seeds rarely reach the three variants: the old leader's connections close (R9), the scribes that promised the
 * lease restart (R10), or their promises reach the leader late.
 */
import type { Cores } from '../cores.ts';
import { calm, pass, playScene, type Scene } from '../scene.ts';
import type { WorkerHost } from '../worker-host.ts';
import type { World } from '../world.ts';

export const VARIANTS = ['connections-close', 'scribes-restart', 'answers-late'] as const;
export type Variant = (typeof VARIANTS)[number];

const LEASE_MILLIS = 150;
/** The delay of the late answers. It is longer than a heartbeat, and shorter than the lease that they promise. */
const LATE_MILLIS = 100;

const adapt = calm(
  { workers: 2, clients: 0, quorums: null, clockDrift: 0 },
  { electionTimeoutMaxMillis: 300, leaseMillis: LEASE_MILLIS },
);

export interface Reads {
  /** The reads that the old leader answered under its lease. */
  readonly onLease: number;
  /** The writes that the new leader committed while the old leader still believed that it led. */
  readonly writesBeside: number;
}

export const runDeposedReader = (seed: number, cores: Cores, variant: Variant): Scene<Reads | null> =>
  playScene(seed, cores, adapt, (world) => play(world, variant));

function play(world: World, variant: Variant): Reads | null {
  world.startAll();
  pass(world, 1500);
  const old = world.leader;
  if (old === null) return null;
  strand(world, old, variant);
  let onLease = 0;
  let writesBeside = 0;
  for (const end = world.schedule.now + 2 * LEASE_MILLIS; world.schedule.now < end; pass(world, 1)) {
    old.read(
      world.operations.begin('read', ({ outcome }) => {
        if (outcome === 'executed' && old.core.role === 'leader') onLease++;
      }),
    );
    const next = world.leader;
    if (next === null || next === old || !next.core.canPropose) continue;
    next.submit(
      world.operations.begin('write', ({ outcome }) => {
        if (outcome === 'executed' && old.core.role === 'leader') writesBeside++;
      }),
    );
  }
  world.network.healAll();
  pass(world, 1500);
  world.operations.check(world.rules.ghost.nodes);
  return { onLease, writesBeside };
}

/** Cuts the old leader off from all other servers, in the way that the variant names. */
function strand(world: World, old: WorkerHost, variant: Variant): void {
  const scribes = world.scribes.map(({ scribeId }) => scribeId);
  const workers = world.workers.map(({ workerId }) => workerId).filter((site) => site !== old.site);
  const cut = (sites: readonly string[]): void => {
    for (const site of sites) {
      world.network.cut(old.site, site);
      world.network.cut(site, old.site);
    }
  };
  const closeLinks = (): void => {
    for (const link of world.network.links)
      if (link.ends.some(({ site }) => site === old.site)) world.network.break(link, false);
  };
  switch (variant) {
    case 'connections-close':
      cut([...scribes, ...workers]);
      closeLinks();
      break;
    case 'scribes-restart':
      // The other worker loses the leader first, and keeps probing the scribes without success.
      cut(workers);
      pass(world, world.random.integer(400, 600));
      cut(scribes);
      for (const site of world.scribes) {
        site.process?.crash(false);
        world.startScribe(site);
      }
      break;
    case 'answers-late':
      for (const site of scribes) world.network.cut(site, old.site);
      pass(world, world.plan.worker.heartbeatMillis + 5);
      for (const site of scribes) world.network.cut(old.site, site);
      cut(workers);
      pass(world, LATE_MILLIS - world.plan.worker.heartbeatMillis);
      for (const site of scribes) world.network.heal(site, old.site);
      pass(world, 3);
      cut(scribes);
      closeLinks();
      break;
  }
}
