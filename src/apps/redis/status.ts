/** What a worker with the Redis engine tells of it. Workers of the previous version read this too, so it may only gain fields. */

import type { AlarmKind, Alarms } from '../../base/alarms/alarms.ts';
import { counter, type ServiceMetric } from '../../net/status/services.ts';
import type { WorkerStatus } from '../../net/status/status.ts';

export const ENGINE_NAME = 'Redis';

export interface RedisStatus {
  /** `host:port` at which other workers reach the port for Redis clients. */
  readonly address: string;
  /** Whether that port asks for passwords. */
  readonly hasUsers: boolean;
  /** Its Sentinel port, and the name that clients ask for there; null without `--sentinel`. */
  readonly sentinel: { readonly address: string; readonly name: string } | null;
  /** Write commands that are not known to be replicated exactly, and that `--engine-allow` does not name. */
  readonly refusedCommands?: readonly string[];
  /** Absent while the server is being replaced. */
  readonly contents?: Contents;
}

export interface Contents {
  /** A count of writes, which tells only whether there were any. */
  readonly changes: number;
  /**
   * Null unless the server was found to differ from the leader's: in what, and up to which log entry.
   * It then neither serves nor is copied.
   */
  readonly difference: { readonly index: number; readonly what: string } | null;
}

/** Its type is not checked. */
export const redisIn = (status: WorkerStatus | null | undefined): RedisStatus | undefined =>
  status?.engine as RedisStatus | undefined;

const DIFFERENT_STATES: AlarmKind = {
  code: 'different-states',
  severity: 'bad',
  scope: 'cluster',
  costs: 'clients get different answers from different workers',
  remedy: 'see docs/operating/state-divergence.md',
};

/** While a worker has this alarm, the leader does not ask it for snapshots. */
export function updateDifferenceAlarm(alarms: Alarms, workerId: string, { difference }: Contents): void {
  alarms.update(
    DIFFERENT_STATES,
    difference &&
      `after entry ${difference.index}, the engine of ${workerId} differs from the leader's in ${difference.what}`,
  );
}

/** For how long `check` shows a comparison that has failed or has found a difference: long enough for an alert. */
export const SHOWN_MILLIS = 3_600_000;

export const ACCEPTED_DIFFERENCE: AlarmKind = {
  code: 'accepted-difference',
  severity: 'warning',
  costs: 'some keys may not be as clients were told',
  remedy: "check the key that this worker's log names; the alarm ends after an hour",
};

/** Of all servers that this worker has had: a difference ends its server. */
export interface ComparisonCounts {
  comparisons: number;
  differences: number;
}

export const comparisonMetrics = (counts: ComparisonCounts): readonly ServiceMetric[] => [
  counter(
    'scriptorium_worker_engine_comparisons_total',
    'How often it had all keys of its engine compared, as leader.',
    counts.comparisons,
  ),
  counter(
    'scriptorium_worker_engine_differences_total',
    "How often its engine differed from the leader's.",
    counts.differences,
  ),
];
