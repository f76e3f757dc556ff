/**
 * Measures how long a cluster has no leader after it loses its leader, as §9.3 of Ongaro's thesis does. A broadcast
 * takes 15 ms, and the leader is lost at a random moment between two heartbeats. Either the leader falls silent, which
 * is measured for several ranges of the election timeout, or its connections close (R9).
 */

import type { Cores } from './cores.ts';
import { even, pass } from './scene.ts';
import { World } from './world.ts';

export interface Manner {
  readonly name: string;
  readonly minMillis: number;
  readonly maxMillis: number;
  /** True if the leader's connections close when it is lost, and false if it only falls silent. */
  readonly closes: boolean;
}

/** The timeout ranges from the thesis, and a crash that closes the leader's links. */
export const MANNERS: readonly Manner[] = [
  { name: 'silent, 150–155 ms', minMillis: 150, maxMillis: 155, closes: false },
  { name: 'silent, 150–200 ms', minMillis: 150, maxMillis: 200, closes: false },
  { name: 'silent, 150–300 ms', minMillis: 150, maxMillis: 300, closes: false },
  { name: 'links close, 150–300 ms', minMillis: 150, maxMillis: 300, closes: true },
];

/** The latency in one direction. A broadcast with its answers takes twice as long. */
const ONE_WAY_MILLIS = 7.5;
const HEARTBEAT_MILLIS = 75;
/** A run that has no leader after this time counts as having taken this long. */
const GIVE_UP_MILLIS = 20_000;

const NETWORK = { fromMillis: ONE_WAY_MILLIS - 0.5, toMillis: ONE_WAY_MILLIS + 0.5 };

const adaptTo = ({ minMillis, maxMillis }: Manner) =>
  even(
    { scribes: 5, workers: 5, network: NETWORK },
    { heartbeatMillis: HEARTBEAT_MILLIS, electionTimeoutMinMillis: minMillis, electionTimeoutMaxMillis: maxMillis },
  );

/** Milliseconds from the loss of a leader to the election of the next one. */
function timeWithoutLeader(seed: number, manner: Manner, cores: Cores): number {
  const world = new World(seed, cores, null, adaptTo(manner));
  const { schedule, network } = world;
  world.startAll();
  pass(world, GIVE_UP_MILLIS, () => world.leader?.core.canPropose === true);
  pass(world, 2000 + world.random.next() * HEARTBEAT_MILLIS);
  const lost = world.leader;
  if (lost === null) throw new Error('no leader to lose');
  const { term } = lost.core;
  const from = schedule.now;
  if (manner.closes) lost.crash(false);
  else {
    const others = [...world.scribes.map(({ scribeId }) => scribeId), ...world.workers.map(({ workerId }) => workerId)];
    for (const other of others) {
      network.cut(lost.site, other);
      network.cut(other, lost.site);
    }
  }
  const isReplaced = (): boolean => world.liveWorkers.some(({ core }) => core.role === 'leader' && core.term > term);
  pass(world, GIVE_UP_MILLIS, isReplaced);
  return schedule.now - from;
}

export const quantile = (sorted: readonly number[], share: number): number =>
  sorted[Math.min(sorted.length - 1, Math.floor(share * sorted.length))] as number;

export function measure(manner: Manner, runs: number, cores: Cores): readonly number[] {
  const times = Array.from({ length: runs }, (_, run) => timeWithoutLeader(run + 1, manner, cores));
  return times.sort((left, right) => left - right);
}
