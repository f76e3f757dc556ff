/**
 * The protocol simulator (docs/internals/testing/simulator.md). It runs the real cores and drivers of a whole cluster
 * in one thread, with simulated time, network and disks (world.ts). Every choice comes from one seed, so a run can be
 * repeated exactly. Checkers watch every step and message, and throw a `Violation` when an invariant breaks.
 *
 * This file runs one seed, in three phases:
 * 1. Clients write and read while faults are injected, as the seed's plan says (plan.ts, faults.ts).
 * 2. The faults end. The cluster must elect a leader, accept a write and converge, each within a fixed time.
 * 3. Every process is stopped. From the disks alone, a new worker must rebuild the same state.
 */

import { Random } from '../../src/tools/stress/random.ts';
import { Clients } from './clients.ts';
import type { Cores } from './cores.ts';
import { Faults } from './faults.ts';
import { idOf } from './log-tree.ts';
import { LATE_LINK_DOWN_MILLIS } from './network.ts';
import { Operator } from './operator.ts';
import {
  changingLeaders,
  changingMembers,
  longRun,
  type Plan,
  withFullDisks,
  withLeases,
  withQuorums,
} from './plan.ts';
import { Rot } from './rot.ts';
import { Halt } from './scenarios/halt.ts';
import { Repeats } from './scenarios/repeats.ts';
import { Snapshots } from './snapshots.ts';
import { Trace } from './trace.ts';
import { Transfers } from './transfers.ts';
import { demand, Violation } from './violation.ts';
import { World } from './world.ts';

export interface RunResult {
  readonly seed: number;
  readonly kind: RunKind;
  readonly violation: Violation | null;
  readonly events: number;
  readonly simulatedMillis: number;
  readonly elections: number;
  readonly operations: number;
  readonly executed: number;
  readonly committed: number;
  readonly faults: ReadonlyMap<string, number>;
  /** The number of faults by kind and by stage of the protocol. */
  readonly atlas: ReadonlyMap<string, number>;
  /** The number of faults, including those that were left out. */
  readonly faultCount: number;
  /** Changes of the members that were carried out, by kind. */
  readonly changes: ReadonlyMap<string, number>;
  readonly reached: ReadonlyMap<string, number>;
  /** Differs between two runs of one seed only if something is not deterministic. */
  readonly fingerprint: number;
}

/** A phase that averages more events than this per simulated millisecond counts as a message storm. */
const MAX_EVENTS_PER_MILLI = 40;

const ADAPT: Record<RunKind, (plan: Plan, random: Random) => Plan> = {
  faults: (plan) => plan,
  members: changingMembers,
  transfers: changingLeaders,
  long: longRun,
  leases: withLeases,
  rot: (plan) => plan,
  halt: (plan) => plan,
  repeats: (plan) => ({ ...plan, clients: Math.min(plan.clients, 2) }),
  snapshots: (plan) => plan,
};

/** How often a phase checks whether it is over. */
const POLL_EVERY_MILLIS = 1;

class Run {
  readonly world: World;
  events = 0;
  readonly #kind: RunKind;
  #operator: Operator | null = null;
  #faults: Faults | null = null;
  #repeats: Repeats | null = null;

  constructor(seed: number, cores: Cores, trace: Trace | null, kind: RunKind, leftOut: ReadonlySet<number>) {
    const adapts = [ADAPT[kind], withQuorums, withFullDisks];
    this.world = new World(seed, cores, trace, (plan) => ({
      ...adapts.reduce((adapted, adapt) => adapt(adapted, new Random(seed)), plan),
      leftOut,
    }));
    this.#kind = kind;
  }

  get faults(): Pick<RunResult, 'faults' | 'atlas' | 'faultCount'> {
    const { counts, atlas, number } = this.#faults ?? { counts: new Map(), atlas: new Map(), number: 0 };
    return { faults: counts, atlas, faultCount: number };
  }

  get changes(): ReadonlyMap<string, number> {
    return this.#operator?.done ?? new Map();
  }

  all(): void {
    const { world } = this;
    world.startAll();
    const clients = new Clients(world);
    const faults = new Faults(world);
    const { changeMillis } = world.plan;
    const operator = changeMillis === null ? null : new Operator(world, changeMillis);
    this.#operator = operator;
    const transfers =
      this.#kind === 'transfers' || (this.#kind === 'leases' && world.plan.seed % 4 === 0)
        ? new Transfers(world)
        : null;
    const rot = this.#rots ? new Rot(world) : null;
    this.#faults = faults;
    this.#repeats = this.#kind === 'repeats' ? new Repeats(world) : null;
    if (this.#takesSnapshots) new Snapshots(world);
    this.#for(world.plan.faultMillis, () => false);
    faults.end();
    rot?.end();
    operator?.stop();
    transfers?.stop();
    this.#repeats?.stop(); // on slow disks, calls that are sent again keep a leader too busy for others
    this.#for(LATE_LINK_DOWN_MILLIS, () => false); // links that broke before are still being noticed
    if (this.#kind === 'halt') this.#halt();
    this.#heal(clients);
    this.#scan();
    world.operations.check(world.rules.ghost.nodes);
  }

  /** Whether scribes replace their logs by snapshots. Most other kinds of run also do so in every fourth seed. */
  get #takesSnapshots(): boolean {
    const isFourth = this.#kind !== 'faults' && this.#kind !== 'halt' && this.world.plan.seed % 4 === 1;
    return this.#kind === 'snapshots' || isFourth;
  }

  /** Whether disks rot. Most other kinds of run also have rot in every third seed. */
  get #rots(): boolean {
    const isThird = this.#kind !== 'faults' && this.#kind !== 'halt' && this.world.plan.seed % 3 === 0;
    return this.#kind === 'rot' || isThird;
  }

  /**
   * Destroys every copy of an entry. All workers must report the halt within twice the time allowed for an election.
   */
  #halt(): void {
    const { world } = this;
    const timeout = world.plan.worker.electionTimeoutMaxMillis;
    const halt = Halt.of(world);
    if (halt === null) return;
    demand(
      this.#for(20 * timeout, () => halt.isTold()),
      'halt-not-told',
      () => 'twenty election timeouts',
    );
    this.#for(5 * timeout, () => !halt.isTold()); // The cluster must stay halted.
    halt.end();
    // All workers have restarted. The time that they need to apply the log does not count against the bounds of
    // healing.
    const { nodes, tip } = world.rules.ghost;
    const isApplied = (): boolean => world.liveWorkers.some(({ appliedIndex }) => appliedIndex >= tip.lastIndex);
    this.#for(10 * timeout + nodes.length * world.plan.applyMillis, isApplied);
  }

  /**
   * Checks liveness. There must be a leader within ten election timeouts, and a write within five more. Within another
   * fifty, all servers must have converged, with at most one further change of leader.
   */
  #heal(clients: Clients): void {
    const { world } = this;
    const timeout = world.plan.worker.electionTimeoutMaxMillis;
    demand(
      this.#for(10 * timeout, () => world.leader?.core.canPropose === true),
      'no-leader-after-heal',
      () => 'ten election timeouts',
    );
    let written = false;
    clients.writeUntilExecuted(() => {
      written = true;
    });
    demand(
      this.#for(5 * timeout, () => written),
      'no-write-after-heal',
      () => 'five election timeouts after a leader',
    );
    const { elections } = world.rules;
    clients.stop();
    const isIdle = (): boolean => clients.idle && this.#repeats?.idle !== false;
    const equal = this.#for(50 * timeout, () => isIdle() && this.#converged());
    demand(equal, 'not-converged-after-heal', () => this.#lag());
    this.#repeats?.check();
    const changes = world.rules.elections - elections;
    demand(changes <= 1, 'leader-changes-after-heal', () => `${changes} changes`);
  }

  /** Durability: from the disks alone, one new worker reads back the log and reaches the same state. */
  #scan(): void {
    const { world } = this;
    const before = world.workers[0]?.process;
    const index = before?.appliedIndex ?? 0;
    const state = before?.state ?? 0;
    const operations = world.operations.count;
    for (const site of world.workers) world.stopWorker(site, false);
    for (const site of world.scribes) site.process?.crash(false);
    world.trace(() => 'everything stopped; starting from the disks');
    for (const site of world.scribes) world.startScribe(site);
    const site = world.workers[0];
    if (site === undefined) return;
    world.startWorker(site);
    const timeout = world.plan.worker.electionTimeoutMaxMillis;
    const rebuilt = this.#for(20 * timeout, () => (site.process?.appliedIndex ?? 0) > index);
    demand(rebuilt, 'not-rebuilt', () => `applied ${site.process?.appliedIndex} of ${index}`);
    demand(site.process?.state === state, 'state-differs', () => `${operations} operations`);
  }

  /** Whether all disks, logs and applied indexes are equal, and no read is still open. */
  #converged(): boolean {
    const { world } = this;
    const { lastIndex } = world.rules.ghost.tip;
    if (this.#operator?.idle === false) return false;
    const members = world.scribes.filter(({ storageUuid, gone }) => !gone && world.isMember(storageUuid));
    const disks = members.every(
      ({ disk, process }) =>
        disk.pending.length === 0 &&
        disk.image.damage.length + (process?.core.damaged.length ?? 0) === 0 &&
        disk.image.tip === world.rules.ghost.tip,
    );
    if (!disks || !world.liveWorkers.every((host) => host.appliedIndex === lastIndex)) return false;
    if (world.liveWorkers.some(({ openReads }) => openReads > 0)) return false;
    const states = new Set(world.liveWorkers.map(({ state }) => state));
    demand(states.size === 1, 'state-differs', () => [...states].join(' '));
    return true;
  }

  #lag(): string {
    const { scribes, liveWorkers, rules } = this.world;
    const disks = scribes.map(({ scribeId, disk }) => `${scribeId} ${idOf(disk.image.tip).index}`);
    const workers = liveWorkers.map((host) => `${host.site} ${host.appliedIndex} (${host.openReads} reads open)`);
    return `committed ${rules.ghost.tip.lastIndex}; ${[...disks, ...workers].join(', ')}`;
  }

  /** Advances time until `done` holds, for at most `millis`. Returns whether `done` holds. */
  #for(millis: number, done: () => boolean): boolean {
    const { schedule } = this.world;
    const until = schedule.now + millis;
    const max = this.events + millis * MAX_EVENTS_PER_MILLI;
    let polledAt = schedule.now;
    while (schedule.runNext(until)) {
      if (++this.events > max) throw new Violation('message-storm', `${this.events} events`);
      if (schedule.now - polledAt < POLL_EVERY_MILLIS) continue;
      if (done()) return true;
      polledAt = schedule.now;
    }
    return done();
  }
}

/**
 * The kinds of run. Each has the random faults of its plan, and adds the following:
 * - `faults`: nothing.
 * - `members`: the members keep changing.
 * - `transfers`: the leader keeps transferring its leadership.
 * - `long`: the run lasts about half an hour, and faults are rare.
 * - `leases`: leaders answer reads under a lease.
 * - `rot`: disks rot.
 * - `halt`: every copy of an entry is lost, and then one copy comes back.
 * - `repeats`: clients send their calls again.
 * - `snapshots`: snapshots replace the scribes' logs.
 */
export const RUN_KINDS = [
  'faults',
  'members',
  'transfers',
  'long',
  'leases',
  'rot',
  'halt',
  'repeats',
  'snapshots',
] as const;
export type RunKind = (typeof RUN_KINDS)[number];

/** Returns a function that runs one seed of this kind, for `Mutant.run`. */
export const seedsOf =
  (kind: RunKind) =>
  (seed: number, cores: Cores): RunResult =>
    runSeed(seed, cores, kind);

const NONE: ReadonlySet<number> = new Set();

function runOnce(
  seed: number,
  cores: Cores,
  trace: Trace | null,
  kind: RunKind,
  leftOut: ReadonlySet<number>,
): RunResult {
  const run = new Run(seed, cores, trace, kind, leftOut);
  let violation: Violation | null = null;
  try {
    run.all();
  } catch (error) {
    if (!(error instanceof Violation)) throw error;
    violation = error;
    trace?.add(run.world.schedule.now, `VIOLATION ${error.message}`);
  }
  const { world } = run;
  const state = world.liveWorkers.reduce((sum, host) => (Math.imul(sum, 31) + host.state) | 0, 0);
  return {
    seed,
    kind,
    violation,
    events: run.events,
    simulatedMillis: world.schedule.now,
    elections: world.rules.elections,
    operations: world.operations.count,
    executed: world.operations.executed.length,
    committed: world.rules.ghost.tip.lastIndex,
    ...run.faults,
    changes: run.changes,
    reached: world.reached,
    fingerprint: (Math.imul(state, 31) + run.events + Math.floor(world.schedule.now * 1000)) | 0,
  };
}

/** `leftOut`: numbers of faults that do not happen. */
export const runSeed = (
  seed: number,
  cores: Cores,
  kind: RunKind = 'faults',
  leftOut: ReadonlySet<number> = NONE,
): RunResult => runOnce(seed, cores, null, kind, leftOut);

/** Runs a seed like `runSeed`, and also returns the last `limit` lines of its trace. */
export function replaySeed(
  seed: number,
  cores: Cores,
  limit: number,
  kind: RunKind = 'faults',
  leftOut: ReadonlySet<number> = NONE,
): { result: RunResult; lines: readonly string[] } {
  const trace = new Trace(limit);
  const result = runOnce(seed, cores, trace, kind, leftOut);
  return { result, lines: trace.lines };
}
