/**
 * How long a cluster is without a leader after its leader is lost, by how the loss shows: as the figure on detecting and
 * replacing a leader in Ongaro's thesis (§9.3) measures it, at 15 ms a broadcast, for several ranges of the election timeout; and
 * where the leader's connections close with it (R9). A leader is lost at a random moment between two heartbeats.
 */

import type { Cores } from './cores.ts';
import { even, pass } from './scene.ts';
import { World } from './world.ts';

export interface Manner {
  readonly name: string;
  readonly minMillis: number;
  readonly maxMillis: number;
  /** The leader's connections close with it; else it falls silent. */
  readonly closes: boolean;
}

/** The ranges of the thesis' figure that this repeats, and the crash that closes its links. */
export const MANNERS: readonly Manner[] = [
  { name: 'silent, 150–155 ms', minMillis: 150, maxMillis: 155, closes: false },
  { name: 'silent, 150–200 ms', minMillis: 150, maxMillis: 200, closes: false },
  { name: 'silent, 150–300 ms', minMillis: 150, maxMillis: 300, closes: false },
  { name: 'links close, 150–300 ms', minMillis: 150, maxMillis: 300, closes: true },
];

/** One way; a request to all and the answers of a majority take twice that. */
const ONE_WAY_MILLIS = 7.5;
const HEARTBEAT_MILLIS = 75;
/** No leader by then: a run that ends so is counted as this long. */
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
