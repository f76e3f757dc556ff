/**
 * Explains the results of a stress run for its report page: how long each kind of fault kept clients waiting, what
 * they waited for, and what an operator can do about it.
 */

import { median } from '../../base/statistics.ts';
import { BUSY } from '../bench/limit.ts';
import type { FaultName } from './faults.ts';
import { RECOVERY, type SlowShare } from './slowest-calls.ts';
import type { FaultRecord } from './timeline.ts';

interface Explanation {
  readonly waitsFor: string;
  readonly remedy: string;
}

export interface FaultCost extends Explanation {
  /** The occurrence of this fault that caused the longest time without an acknowledged write. */
  readonly worst: FaultRecord;
  readonly times: number;
  readonly medianGapMillis: number;
}

const SILENCE: Explanation = {
  waitsFor: 'the silence of the leader to be noticed, and an election',
  remedy: 'a shorter --election-timeout-millis on all servers, and a shorter responseTimeoutMillis in clients',
};
const START: Explanation = {
  waitsFor: 'the servers to start, and to read the log since the last snapshot',
  remedy: 'a smaller --snapshot-log-mib on the workers if the log is long, and otherwise no setting',
};
const ELECTION: Explanation = { waitsFor: 'an election, if the fault hit the leader', remedy: 'no setting' };
const NOTHING: Explanation = { waitsFor: 'processors and disks that are busier than usual', remedy: 'no setting' };
const DISKS: Explanation = { waitsFor: 'the disks of a majority of scribes', remedy: 'no setting, only better disks' };
const BETWEEN: Explanation = {
  waitsFor: 'something that this run does not measure',
  remedy: 'running scriptorium bench, which says what limits a cluster without faults',
};
const PROCESSORS: Explanation = {
  waitsFor: 'a processor on the busiest host of the servers',
  remedy: 'no setting, only more processors, or a machine for each server',
};
const CATCHING_UP: Explanation = {
  waitsFor: 'servers that start and catch up, and for an election if the leader was among them',
  remedy: START.remedy,
};
const UNKNOWN: Explanation = {
  waitsFor: 'the end of an outage that this run did not cause',
  remedy: 'finding its cause: scriptorium check and the dashboard say what the servers saw',
};

/**
 * For each fault: what it is (`is`, for the legend of the report page), what clients wait for while it lasts, and what
 * would shorten that wait.
 */
const FAULTS: Readonly<Record<string, Explanation & { readonly is: string }>> = {
  kill: { is: 'a server is killed', ...ELECTION },
  'kill-all': { is: 'all workers, all scribes or both are killed', ...START },
  pause: { is: 'a server stands still', ...SILENCE },
  restart: { is: 'the nodes restart in turn', waitsFor: 'the lead to be handed over', remedy: 'no setting' },
  'blocked-loop': {
    is: "the leader's application blocks its event loop",
    waitsFor: 'the application, if the calls pass through it',
    remedy: 'shorter work on its event loop',
  },
  'replace-host': { is: 'a host is replaced by one with a new address', ...CATCHING_UP },
  scale: { is: 'hosts are added or taken away', ...CATCHING_UP },
  'exchange-addresses': { is: 'nodes come back at the addresses of other nodes', ...START },
  'stale-list': { is: 'a node is cut off while another node does not list it', ...SILENCE },
  partition: { is: 'a server is cut off', ...SILENCE },
  'one-way': { is: 'a link works in one direction only', ...SILENCE },
  'slow-link': {
    is: 'links are delayed',
    waitsFor: 'the links to the scribes',
    remedy: 'no setting, only faster links',
  },
  clock: { is: 'a clock jumps', ...NOTHING },
  'clock-step': { is: 'all clocks step forward', ...NOTHING },
  snapshot: { is: 'the state is stored and the log shortened', ...ELECTION },
  'upgrade-code': {
    is: 'the state machine gets new code',
    waitsFor: 'the new code to take over the state',
    remedy: 'a smaller state',
  },
  deploy: {
    is: 'the workers restart in turn with new code',
    waitsFor: 'leaders to change, and the new code to take over the state',
    remedy: 'a smaller state',
  },
  'lossy-deploy': { is: 'the new code has a wrong snapshot', ...START },
  'snapshot-rot': { is: 'a bit changes in a snapshot', ...START },
  'sick-scribe': { is: 'a scribe stands still during a snapshot', ...START },
  members: { is: 'the set of scribes changes', ...NOTHING },
  wipe: { is: 'a scribe loses its disk', ...NOTHING },
  'bit-flip': { is: 'a bit changes on a disk', ...NOTHING },
  'archive-loss': { is: 'the archive store loses objects', ...NOTHING },
  'archive-rot': { is: 'bits change in the archive store', ...NOTHING },
  'archive-cut': { is: 'objects in the archive store are cut short', ...NOTHING },
  'archive-away': { is: 'the archive store does not work', ...NOTHING },
  copy: {
    is: 'a copy of the cluster uses the same archive store',
    waitsFor: 'the scribes, which this run stops while it copies their disks',
    remedy: 'no setting',
  },
  'slow-disk': { is: 'syncs take long', ...DISKS },
  'frozen-disk': { is: 'syncs hang', ...DISKS },
  'full-disk': {
    is: 'disks have no room',
    waitsFor: 'a majority of scribes to have room again',
    remedy: 'an alert on the free space of the disks',
  },
  'lying-disk': { is: 'a disk loses what it had synced', ...NOTHING },
  'torn-tail': { is: 'the last write is cut short', ...NOTHING },
  'power-loss': { is: 'disks lose what was not synced', ...START },
} satisfies Record<FaultName, unknown>;

/**
 * Returns a legend entry such as `upgrade-code: the state machine gets new code`. A name that is not in FAULTS stands
 * for an outage that the run observed but did not cause.
 */
export const meaningOf = (fault: string): string => `${fault}: ${FAULTS[fault]?.is ?? 'no write is acknowledged'}`;

const explanationOf = (fault: string): Explanation => FAULTS[fault] ?? UNKNOWN;

/**
 * Explains what a group of slow calls waited for. Some explanations name no specific cause, such as the one for calls
 * between faults. If the explanation is one of those and the processors were busy, blames the processors instead.
 */
export function explainSlowCalls({ fault, busyShare }: SlowShare): Explanation {
  const own = fault === null ? BETWEEN : fault === RECOVERY ? CATCHING_UP : explanationOf(fault);
  const isVague = [BETWEEN, CATCHING_UP, NOTHING].some(({ waitsFor }) => waitsFor === own.waitsFor);
  return busyShare > BUSY && isVague ? PROCESSORS : own;
}

/** Returns the cost of each kind of fault, sorted by the longest time without an acknowledged write, worst first. */
export function costsOf(faults: readonly FaultRecord[]): FaultCost[] {
  const sorted = faults.toSorted((left, right) => right.longestGapMillis - left.longestGapMillis);
  return [...new Set(sorted.map(({ name }) => name))].map((name) => {
    const all = sorted.filter((fault) => fault.name === name);
    const medianGapMillis = median(all.map(({ longestGapMillis }) => longestGapMillis)) ?? 0;
    return { worst: all[0]!, times: all.length, medianGapMillis, ...explanationOf(name) };
  });
}
