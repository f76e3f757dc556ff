/** What each kind of fault has cost the clients, why, and what an operator can do about it. */
import { median } from '../src/base/median.ts';
import type { FaultName } from './faults.ts';
import type { FaultRecord } from './timeline.ts';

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
  remedy: 'a shorter --election-timeout-millis on all servers, and a shorter silenceMillis in clients',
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
  remedy: 'scriptorium bench says what limits a cluster without faults',
};
const UNKNOWN: Explanation = {
  waitsFor: 'something that this run has not done',
  remedy: 'scriptorium check and the dashboard say what the servers saw',
};

const EXPLANATIONS: Readonly<Record<string, Explanation>> = {
  kill: ELECTION,
  'kill-all': START,
  pause: SILENCE,
  partition: SILENCE,
  'one-way': SILENCE,
  'slow-link': { waitsFor: 'the links to the scribes', remedy: 'no setting, only faster links' },
  clock: NOTHING,
  snapshot: ELECTION,
  swap: { waitsFor: 'the new code to take over the state', remedy: 'a smaller state' },
  members: NOTHING,
  wipe: NOTHING,
  'bit-flip': NOTHING,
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

/** What calls wait for during a fault of this kind; null: between faults. */
export const explanationOf = (fault: string | null): Explanation =>
  fault === null ? BETWEEN : (EXPLANATIONS[fault] ?? UNKNOWN);

/** The kind with the longest time without an acknowledged write comes first. */
export function costsOf(faults: readonly FaultRecord[]): FaultCost[] {
  const sorted = faults.toSorted((left, right) => right.longestGapMillis - left.longestGapMillis);
  return [...new Set(sorted.map(({ name }) => name))].map((name) => {
    const all = sorted.filter((fault) => fault.name === name);
    const medianGapMillis = median(all.map(({ longestGapMillis }) => longestGapMillis)) ?? 0;
    return { worst: all[0]!, times: all.length, medianGapMillis, ...explanationOf(name) };
  });
}
