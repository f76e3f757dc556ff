/**
 * What an operator asks first about a running cluster: who leads since when, which scribe is slow, when was the last
 * failover. Made from the statuses of all servers, for the dashboard and for `top`.
 */

import type { Alarm } from '../../../base/alarms/alarms.ts';
import { formatShare } from '../../../base/format.ts';
import { median } from '../../../base/statistics.ts';
import { leaderAmong } from '../../../net/rpc/status-queries.ts';
import type { Activity } from '../../../net/status/event-history.ts';
import type { Health } from '../../../net/status/services.ts';
import type { ScribeStatus, WorkerStatus } from '../../../net/status/status.ts';
import { zoneOf } from '../../../net/status/zones.ts';
import { alarmsAbout, checkHealth, healthOf, stateOf } from '../health/checker.ts';
import { titleOf } from '../health/facts.ts';
import { describe } from '../health/kinds.ts';
import { followerOf } from '../health/scribes.ts';
import { describeServices, type ServiceTexts } from '../health/services.ts';
import { type Charts, chartsOf } from './charts.ts';
import { answered, type ClusterStatus, type ScribeReport } from './cluster-status.ts';
import { outagesOf } from './outages.ts';
import { type LeaderChange, leaderChanges, type TimelineEvent, timelineOf } from './timeline.ts';

interface ScribeRow {
  readonly id: string;
  readonly zone: string | null;
  readonly address: string;
  readonly health: Health;
  /** `ok`, or what is wrong, in a few words. */
  readonly state: string;
  /** More about what is wrong, if anything is. */
  readonly why: string;
  readonly tailIndex: number | null;
  /** Committed entries that the scribe does not have on its disk, as the leader knows. */
  readonly behindEntries: number | null;
  /** How long it took in the last seconds to report a write as durable, as the leader saw it; null without any. */
  readonly delayMicros: number | null;
  /** How long its disk took for a write in the last seconds; null if it wrote nothing. */
  readonly p50Micros: number | null;
  readonly p99Micros: number | null;
  readonly logBytes: number | null;
  readonly freeBytes: number | null;
  readonly snapshotIndex: number | null;
}

interface WorkerRow {
  readonly id: string;
  readonly zone: string | null;
  readonly health: Health;
  readonly role: string;
  readonly state: string;
  readonly why: string;
  readonly appliedIndex: number | null;
  /** Committed entries that its state machine has not applied. */
  readonly behindEntries: number | null;
  readonly memory: string;
}

export interface Overview {
  readonly clusterId: string;
  readonly health: Health;
  readonly alarms: readonly Alarm[];
  readonly term: number;
  readonly commitIndex: number;
  readonly leader: { readonly id: string; readonly change: LeaderChange | null } | null;
  /** The last time that a worker took over without being asked by its predecessor; null if none is remembered. */
  readonly lastFailover: LeaderChange | null;
  /** How far back the servers remember. */
  readonly knownMillis: number;
  /** What the leader did in the last seconds; null without a leader. */
  readonly writes: { readonly perSecond: number; readonly p50Micros: number; readonly p99Micros: number } | null;
  readonly batchesInFlight: number;
  readonly maxBatchesInFlight: number;
  readonly sessions: number;
  readonly scribes: readonly ScribeRow[];
  readonly workers: readonly WorkerRow[];
  readonly services: ServiceTexts;
  readonly charts: Charts;
  /** The newest first. */
  readonly events: readonly TimelineEvent[];
}

/** Intervals of `Activity` that count as "the last seconds". */
const RECENT = 5;

const recent = (values: readonly number[]): readonly number[] => values.slice(-RECENT).filter((value) => value > 0);

const perSecond = ({ amounts, intervalMillis }: Activity): number => {
  const last = amounts.slice(-RECENT);
  return last.reduce((sum, amount) => sum + amount, 0) / (Math.max(1, last.length) * (intervalMillis / 1000));
};

const delayOf = (it: ScribeStatus, leader: WorkerStatus | null): number | null =>
  median(recent(followerOf(it, leader)?.delaysMicros ?? []));

function behindOf(it: ScribeStatus, leader: WorkerStatus | null): number | null {
  const known = followerOf(it, leader);
  // A new leader has not heard yet how far a scribe is.
  return leader === null || known === undefined || known.durableIndex === 0
    ? null
    : Math.max(0, leader.commitIndex - known.durableIndex);
}

function healthColumns(alarms: readonly Alarm[], title: string): Pick<ScribeRow, 'health' | 'state' | 'why'> {
  const own = alarmsAbout(alarms, title);
  return { health: healthOf(own), state: stateOf(own), why: own.map(describe).join('; ') };
}

function scribeRow(it: ScribeReport, alarms: readonly Alarm[], leader: WorkerStatus | null): ScribeRow {
  if (!answered(it))
    return {
      id: it.scribeId ?? '?',
      zone: null,
      address: it.address,
      ...healthColumns(alarms, `scribe ${it.scribeId ?? '?'}`),
      tailIndex: null,
      behindEntries: null,
      delayMicros: null,
      p50Micros: null,
      p99Micros: null,
      logBytes: null,
      freeBytes: null,
      snapshotIndex: null,
    };
  const { p50Micros, p99Micros } = it.history.activity;
  return {
    id: it.scribeId,
    zone: zoneOf(it),
    address: it.address,
    ...healthColumns(alarms, titleOf(it)),
    tailIndex: it.tail.index,
    behindEntries: behindOf(it, leader),
    delayMicros: delayOf(it, leader),
    p50Micros: median(recent(p50Micros)),
    p99Micros: recent(p99Micros).length === 0 ? null : Math.max(...recent(p99Micros)),
    logBytes: it.logBytes,
    freeBytes: it.freeBytes,
    snapshotIndex: it.snapshot?.index ?? null,
  };
}

const workerRow = (it: WorkerStatus, alarms: readonly Alarm[], leader: WorkerStatus | null): WorkerRow => ({
  id: it.workerId,
  zone: zoneOf(it),
  ...healthColumns(alarms, titleOf(it)),
  role: it === leader ? 'leader' : it.role === 'leader' ? 'former leader' : it.role,
  appliedIndex: it.appliedIndex,
  behindEntries: Math.max(0, it.commitIndex - it.appliedIndex),
  memory: it.memory === null ? '' : formatShare(it.memory.share),
});

/** Whether a worker had to take over. A change that nobody has noted and that took no time was a planned one. */
const isFailover = ({ from, how, gapMillis }: LeaderChange): boolean =>
  from !== null && (how === 'elected' || (how === 'unknown' && gapMillis !== null));

export function overviewOf(status: ClusterStatus): Overview {
  const reports = status.scribes.filter(answered);
  const leader = leaderAmong(status.workers);
  const alarms = checkHealth({ cluster: status });
  const scribes = status.scribes.map((it) => scribeRow(it, alarms, leader));
  const workers = status.workers.map((it) => workerRow(it, alarms, leader));
  const histories = [
    ...reports.map(({ scribeId, history }) => ({ by: scribeId, events: history.events })),
    ...status.workers.map(({ workerId, history }) => ({ by: workerId, events: history.events })),
  ];
  const changes = leaderChanges(histories);
  const scribeIds = scribes.map(({ id }) => id);
  const activity = leader?.history.activity ?? null;
  return {
    clusterId: status.clusterId ?? 'unknown',
    health: healthOf(alarms),
    alarms,
    term: status.term,
    commitIndex: status.commitIndex,
    leader:
      leader === null
        ? null
        : { id: leader.workerId, change: changes.find(({ term }) => term === leader.term) ?? null },
    lastFailover: changes.find(isFailover) ?? null,
    knownMillis: Math.max(0, ...[...reports, ...status.workers].map(({ history }) => history.runsMillis)),
    writes:
      activity === null
        ? null
        : {
            perSecond: perSecond(activity),
            p50Micros: median(recent(activity.p50Micros)) ?? 0,
            p99Micros: Math.max(0, ...recent(activity.p99Micros)),
          },
    batchesInFlight: leader?.batchesInFlight ?? 0,
    maxBatchesInFlight: leader?.maxBatchesInFlight ?? 0,
    sessions: leader?.sessions ?? 0,
    scribes,
    workers,
    services: describeServices(status.workers),
    charts: chartsOf(status.scribes, status.workers),
    events: timelineOf(histories, outagesOf(status.workers, scribeIds, changes)),
  };
}
