/** What each kind of fault has cost the clients, why, and what an operator can do about it. */

import { median } from '../../../base/median.ts';
import { BUSY } from '../../bench/limit.ts';
import type { FaultName } from '../faults.ts';
import type { FaultRecord } from '../timeline.ts';
import { RECOVERY, type SlowShare } from './slowest-calls.ts';

interface Explanation {
  readonly waitsFor: string;
  readonly remedy: string;
}

export interface FaultCost extends Explanation {
  /** The fault of this kind with the longest time without an acknowledged write. */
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
  remedy: 'a smaller --snapshot-log-mib of the workers if the log is long, else no setting',
};
const ELECTION: Explanation = { waitsFor: 'an election, if it was the leader', remedy: 'no setting' };
const NOTHING: Explanation = { waitsFor: 'processors and disks that are busier than usual', remedy: 'no setting' };
const DISKS: Explanation = { waitsFor: 'the disks of a majority of scribes', remedy: 'no setting, only better disks' };
const BETWEEN: Explanation = {
  waitsFor: 'something that this run does not measure',
  remedy: 'running scriptorium bench, which says what limits a cluster without faults',
};
const PROCESSORS: Explanation = {
  waitsFor: 'a processor, which they share with everything else on this machine',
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

const EXPLANATIONS: Readonly<Record<string, Explanation>> = {
  kill: ELECTION,
  'kill-all': START,
  pause: SILENCE,
  restart: { waitsFor: 'the lead to be handed over', remedy: 'no setting' },
  'blocked-loop': { waitsFor: 'the application, if they go through it', remedy: 'shorter work on its event loop' },
  partition: SILENCE,
  'one-way': SILENCE,
  'slow-link': { waitsFor: 'the links to the scribes', remedy: 'no setting, only faster links' },
  clock: NOTHING,
  'clock-step': NOTHING,
  snapshot: ELECTION,
  swap: { waitsFor: 'the new code to take over the state', remedy: 'a smaller state' },
  deploy: { waitsFor: 'leaders to change, and the new code to take over the state', remedy: 'a smaller state' },
  'lossy-deploy': START,
  'snapshot-rot': START,
  'sick-scribe': START,
  members: NOTHING,
  wipe: NOTHING,
  'bit-flip': NOTHING,
  'archive-loss': NOTHING,
  'archive-rot': NOTHING,
  'archive-cut': NOTHING,
  'archive-away': NOTHING,
  copy: { waitsFor: 'the scribes, which this run stops while it copies their disks', remedy: 'no setting' },
  'slow-disk': DISKS,
  'frozen-disk': DISKS,
  'full-disk': {
    waitsFor: 'a majority of scribes to have room again',
    remedy: 'an alert on the free space of the disks',
  },
  'lying-disk': NOTHING,
  'torn-tail': NOTHING,
  'power-loss': START,
} satisfies Record<FaultName, Explanation>;

/** What each fault is, for a reader who has only the page. */
const MEANINGS: Readonly<Record<string, string>> = {
  kill: 'a server is killed',
  'kill-all': 'all workers, all scribes or both are killed',
  pause: 'a server stands still',
  restart: 'the nodes restart in turn',
  'blocked-loop': "the leader's application blocks its event loop",
  partition: 'a server is cut off',
  'one-way': 'a link works in one direction only',
  'slow-link': 'links are delayed',
  clock: 'a clock jumps',
  'clock-step': 'all clocks step forward',
  snapshot: 'the state is stored and the log shortened',
  swap: 'the state machine gets new code',
  deploy: 'the workers restart in turn with new code',
  'lossy-deploy': 'the new code has a wrong snapshot',
  'snapshot-rot': 'a bit changes in a snapshot',
  'sick-scribe': 'a scribe stands still during a snapshot',
  members: 'the set of scribes changes',
  wipe: 'a scribe loses its disk',
  'bit-flip': 'a bit changes on a disk',
  'archive-loss': 'the store loses objects',
  'archive-rot': 'bits change in the store',
  'archive-cut': 'objects in the store are cut short',
  'archive-away': 'the store does not work',
  copy: 'a copy of the cluster sees the same store',
  'slow-disk': 'syncs take long',
  'frozen-disk': 'syncs do not end',
  'full-disk': 'disks have no room',
  'lying-disk': 'a disk loses what it had synced',
  'torn-tail': 'the last write is cut short',
  'power-loss': 'disks lose what was not synced',
} satisfies Record<FaultName, string>;

/** Such as `swap: the state machine gets new code`. What is no planned fault is an outage that was only seen. */
export const meaningOf = (fault: string): string => `${fault}: ${MEANINGS[fault] ?? 'no write is acknowledged'}`;

const explanationOf = (fault: string): Explanation => EXPLANATIONS[fault] ?? UNKNOWN;

/** What a group of slow calls waited for. Busy processors explain it unless the fault itself holds calls up. */
export function explainSlowCalls({ fault, busyShare }: SlowShare): Explanation {
  const own = fault === null ? BETWEEN : fault === RECOVERY ? CATCHING_UP : explanationOf(fault);
  return busyShare > BUSY && [BETWEEN, CATCHING_UP, NOTHING].includes(own) ? PROCESSORS : own;
}

/** The kind with the longest time without an acknowledged write comes first. */
export function costsOf(faults: readonly FaultRecord[]): FaultCost[] {
  const sorted = faults.toSorted((left, right) => right.longestGapMillis - left.longestGapMillis);
  return [...new Set(sorted.map(({ name }) => name))].map((name) => {
    const all = sorted.filter((fault) => fault.name === name);
    const medianGapMillis = median(all.map(({ longestGapMillis }) => longestGapMillis)) ?? 0;
    return { worst: all[0]!, times: all.length, medianGapMillis, ...explanationOf(name) };
  });
}
