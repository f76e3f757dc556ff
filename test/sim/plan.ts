/**
 * The plan of a seed: the size of the cluster, its delays and limits, and which kinds of fault happen how often. Each
 * seed picks only a few kinds (swarm testing), because all kinds at once would hide the bugs that each shows alone.
 */
import type { WorkerOptions } from '../../src/core/effects.ts';
import type { Quorums } from '../../src/core/types.ts';
import type { Random } from '../../src/tools/stress/random.ts';

/** A seed picks from these. */
const PICKED = [
  'break-link',
  'reconnect',
  'cut-one-way',
  'partition',
  'isolate-leader',
  'strand-leader',
  'pause-worker',
  'pause-scribe',
  'crash-worker',
  'crash-leader',
  'crash-in-election',
  'strand-in-election',
  'crash-scribe',
  'crash-all-workers',
  'crash-all-scribes',
  'crash-everything',
  'twin-worker',
  'slow-disk',
] as const;

export const FAULT_KINDS = [...PICKED, 'full-disk'] as const;

/** The kinds that find the most bugs. They cause diverging logs, and leaders that do not know that they are deposed. */
const TELLING = ['reconnect', 'strand-leader', 'strand-in-election', 'crash-in-election', 'twin-worker'] as const;

/** Together these kinds make logs diverge again and again, through a series of short-lived leaders with a minority. */
const FEUD = ['strand-leader', 'strand-in-election', 'crash-in-election', 'crash-leader'] as const;

export type FaultKind = (typeof FAULT_KINDS)[number] | 'crash-in-change';

export interface Span {
  readonly fromMillis: number;
  readonly toMillis: number;
}

export interface Plan {
  readonly seed: number;
  readonly scribes: number;
  readonly workers: number;
  readonly clients: number;
  /** Length of the phase with faults. */
  readonly faultMillis: number;
  /** Mean milliseconds between faults of each kind that this seed uses. */
  readonly faults: ReadonlyMap<FaultKind, number>;
  /** How many times longer than usual a fault lasts, and a failed dial waits. */
  readonly slowness: number;
  /** The numbers of the faults to skip. Shrinking a failed seed fills this set with the faults that do not matter. */
  readonly leftOut: ReadonlySet<number>;
  readonly network: Span;
  readonly disk: Span & { readonly maxWritesPerSync: number };
  readonly applyMillis: number;
  /** Largest deviation of a process's clock rate from true time. */
  readonly clockDrift: number;
  /** Whether messages of a link count that arrive after a newer link has replaced it. */
  readonly lateMessages: boolean;
  /** Mean pause of a client between operations. */
  readonly thinkMillis: number;
  /** The largest number of filler entries that are added to a write. */
  readonly syntheticEntries: number;
  readonly worker: WorkerOptions;
  /** The scribes' election timeout. If null, they use that of the workers. */
  readonly scribeTimeoutMillis: number | null;
  /** The quorum sizes of the first configuration. If null, quorums are majorities. */
  readonly quorums: Quorums | null;
  /** The mean time between membership changes. If null, the members never change. */
  readonly changeMillis: number | null;
}

/** These faults cut off or pause leaders, and make scribes forget the lease that they have promised. */
const LEASE_FAULTS = ['strand-leader', 'pause-worker', 'crash-scribe', 'reconnect', 'cut-one-way'] as const;

/** Faults of a run in which the members change: few at a time, since each change needs a majority for a while. */
const CHANGING = [
  'crash-in-change',
  'crash-leader',
  'partition',
  'strand-leader',
  'crash-scribe',
  'pause-scribe',
  'break-link',
  'cut-one-way',
  'crash-all-workers',
  'crash-all-scribes',
] as const;

/** Adapts a plan so that the members keep changing. */
export function changingMembers(plan: Plan, random: Random): Plan {
  const kinds = random.chance(0.1) ? [] : ['crash-in-change' as const, ...random.subset(CHANGING, 0.3)];
  return {
    ...plan,
    faultMillis: random.integer(1500, 5000),
    faults: new Map(kinds.map((kind) => [kind, 500 * (0.5 + random.next())])),
    changeMillis: random.pick([30, 100, 300]),
    clients: Math.min(plan.clients, 3),
  };
}

/** Adapts a plan for leadership transfers. Half of the seeds get no other fault. */
export const changingLeaders = (plan: Plan): Plan => ({
  ...plan,
  workers: 1 + (plan.workers % 4),
  faults: plan.seed % 2 === 0 ? plan.faults : new Map(),
});

/** Adapts a plan for lease reads. A third of the seeds get the faults that depose a leader without its knowledge. */
export const withLeases = (plan: Plan): Plan => ({
  ...plan,
  workers: Math.max(2, plan.workers),
  faults: plan.seed % 3 === 0 ? new Map(LEASE_FAULTS.map((kind) => [kind, 300])) : plan.faults,
  worker: { ...plan.worker, leaseMillis: plan.worker.electionTimeoutMinMillis },
});

/** Picks random quorum sizes that are safe for this many scribes. They may happen to be majorities. */
export function someQuorums(scribes: number, random: Random): Quorums {
  const commit = random.integer(1, scribes + 1);
  const vote = random.integer(Math.max(commit, scribes - commit + 1), scribes + 1);
  return { commit, vote };
}

/** A fifth of the seeds have quorums that are not majorities. */
export const withQuorums = (plan: Plan, random: Random): Plan =>
  plan.seed % 5 === 2 ? { ...plan, quorums: someQuorums(plan.scribes, random) } : plan;

/** Adds full disks to the faults of every seventh seed. */
export const withFullDisks = (plan: Plan, random: Random): Plan =>
  plan.seed % 7 === 6
    ? { ...plan, faults: new Map([...plan.faults, ['full-disk', plan.slowness * random.pick([150, 500])]]) }
    : plan;

/** Slow timers, as between continents. Each row has the heartbeat, and the shortest and longest election timeout. */
const TIMERS = [
  [500, 2500, 5000],
  [2000, 10_000, 20_000],
  [2000, 10_000, 20_000],
] as const;

/**
 * Adapts a plan for a long run: about half an hour with little load, slow timers, and a long fault every few minutes.
 */
export function longRun(plan: Plan, random: Random): Plan {
  const [heartbeatMillis, electionTimeoutMinMillis, electionTimeoutMaxMillis] = random.pick(TIMERS);
  const kinds = random.subset(PICKED, 0.5);
  return {
    ...plan,
    workers: Math.min(plan.workers, 3),
    clients: random.integer(1, 3),
    thinkMillis: random.pick([3000, 10_000]),
    faultMillis: random.integer(20, 42) * 60_000,
    faults: new Map(kinds.map((kind) => [kind, 300_000 * (0.5 + random.next())])),
    slowness: electionTimeoutMaxMillis / 300,
    worker: { ...plan.worker, heartbeatMillis, electionTimeoutMinMillis, electionTimeoutMaxMillis },
  };
}

export function makePlan(seed: number, random: Random): Plan {
  return {
    seed,
    scribes: random.pick([1, 2, 3, 3, 3, 3, 4, 5, 5]),
    workers: random.integer(1, 5),
    clients: random.integer(1, 6),
    faultMillis: random.integer(1000, 6000),
    faults: chooseFaults(random),
    slowness: 1,
    leftOut: new Set(),
    network: { fromMillis: 0.1, toMillis: random.pick([1, 5, 30]) },
    disk: { fromMillis: 0.1, toMillis: random.pick([1, 10, 40, 150]), maxWritesPerSync: random.pick([1, 3, 100]) },
    applyMillis: random.pick([0.5, 5, 60]),
    clockDrift: random.pick([0, 0.01, 0.05]),
    lateMessages: random.chance(0.5),
    thinkMillis: random.pick([3, 15, 60]),
    syntheticEntries: random.pick([0, 0, 2, 6]),
    worker: {
      ...workerOptions(random),
      maxFedLearners: [64, 1, 0][seed % 3] as number,
      quietLogBytes: [0, 10_000, 1 << 18][Math.floor(seed / 3) % 3] as number,
      gatherMillis: Math.floor(seed / 9) % 2 === 0 ? 0 : 20,
      hearingMillis: seed % 2 === 0 ? 75 : 0,
    },
    scribeTimeoutMillis: null,
    quorums: null,
    changeMillis: null,
  };
}

/**
 * A tenth of the seeds get no faults, and another tenth get `FEUD`. The others get either one or two kinds with enough
 * time to take effect, or several kinds at a random pace.
 */
function chooseFaults(random: Random): ReadonlyMap<FaultKind, number> {
  const manner = random.next();
  if (manner < 0.1) return new Map();
  if (manner < 0.2) return new Map(FEUD.map((kind) => [kind, 100 + 300 * random.next()]));
  const few = manner < 0.55;
  const kinds = few ? [random.pick(PICKED), random.pick(TELLING)] : random.subset(PICKED, random.pick([0.2, 0.5]));
  const intervalMillis = few ? random.pick([300, 900]) : random.pick([60, 200, 600]);
  return new Map(kinds.map((kind) => [kind, intervalMillis * (0.5 + random.next())]));
}

function workerOptions(
  random: Random,
): Omit<WorkerOptions, 'maxFedLearners' | 'quietLogBytes' | 'gatherMillis' | 'hearingMillis'> {
  const tiny = random.chance(0.5);
  return {
    heartbeatMillis: 50,
    electionTimeoutMinMillis: 150,
    leaseMillis: 0,
    clockDrift: 0.05,
    electionTimeoutMaxMillis: random.pick([300, 300, 600]),
    termSpread: 2 ** 16,
    windowBytes: tiny ? random.integer(1, 400) : 1 << 20,
    maxInflightMessages: tiny ? random.integer(1, 4) : 64,
    maxInflightBytes: tiny ? random.integer(1, 600) : 1 << 20,
    firstInflightBytes: tiny ? 1 : 1 << 16,
    maxAppendBytes: tiny ? random.integer(1, 200) : 1 << 16,
    maxUnappliedBytes: tiny ? random.integer(100, 2000) : 1 << 20,
  };
}
