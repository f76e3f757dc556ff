/**
 * Summarizes the statuses of all servers for the dashboard and the command `top`. The overview answers an operator's
 * first questions: which worker leads and since when, which scribe is slow, and when the last failover was.
 * overview-text.ts formats the overview.
 *
 * Past events come from the history in each server's status. A history goes back at most to the start of its server.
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
import { answered, type ClusterStatus, type ScribeReport, type ShardStatus } from './cluster-status.ts';
import { outagesOf } from './outages.ts';
import { type ShardRow, shardRow } from './shards-text.ts';
import { type LeaderChange, leaderChanges, mergedTimelines, type TimelineEvent, timelineOf } from './timeline.ts';

/** A row in the table of scribes. All measurements are null if the scribe has not answered. */
interface ScribeRow {
  readonly id: string;
  readonly zone: string | null;
  readonly address: string;
  readonly health: Health;
  /** `ok`, or what is wrong, in a few words. */
  readonly state: string;
  /** The messages of the alarms about this scribe; empty if there are none. */
  readonly why: string;
  readonly tailIndex: number | null;
  /** The number of committed entries not yet on the scribe's disk, according to the leader; null if unknown. */
  readonly behindEntries: number | null;
  /**
   * The median time that the leader recently waited for this scribe to report a write as durable; null without writes.
   */
  readonly delayMicros: number | null;
  /** The recent median time of a write on the scribe's disk; null if there were no recent writes. */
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
  /** The number of committed entries that the worker's state machine has not applied yet. */
  readonly behindEntries: number | null;
  /** The share of its memory limit that the state uses, as text; empty if unknown. */
  readonly memory: string;
}

export interface Overview {
  readonly clusterId: string;
  readonly health: Health;
  readonly alarms: readonly Alarm[];
  /** How many more voters may be lost before writes stop. */
  readonly failureTolerance: number;
  readonly term: number;
  readonly commitIndex: number;
  /** The leader, or null if there is none. `change` tells how it became leader, and is null if no server remembers. */
  readonly leader: { readonly id: string; readonly change: LeaderChange | null } | null;
  /** The last leader change that was not a planned handover; null if no server remembers one. */
  readonly lastFailover: LeaderChange | null;
  /** How far back the servers' histories reach: the uptime of the longest-running server. */
  readonly knownMillis: number;
  /** The recent entries per second of all shards, and the commit latency of the slowest; null without any leader. */
  readonly writes: { readonly perSecond: number; readonly p50Micros: number; readonly p99Micros: number } | null;
  readonly batchesInFlight: number;
  readonly maxBatchesInFlight: number;
  readonly sessions: number;
  readonly scribes: readonly ScribeRow[];
  readonly workers: readonly WorkerRow[];
  /** The shards of named machines, with their recent entries per second. Empty if the cluster has only shard 0. */
  readonly shards: readonly (ShardRow & { readonly writesPerSecond: number | null })[];
  readonly services: ServiceTexts;
  readonly charts: Charts;
  /** The cluster's timeline, newest event first. */
  readonly events: readonly TimelineEvent[];
}

/** Servers report their activity per interval of 2 s. A "recent" value covers this many of the latest intervals. */
const RECENT = 5;

const recent = (values: readonly number[]): readonly number[] => values.slice(-RECENT).filter((value) => value > 0);

const perSecond = ({ amounts, intervalMillis }: Activity): number => {
  const last = amounts.slice(-RECENT);
  return last.reduce((sum, amount) => sum + amount, 0) / (Math.max(1, last.length) * (intervalMillis / 1000));
};

const delayOf = (server: ScribeStatus, leader: WorkerStatus | null): number | null =>
  median(recent(followerOf(server, leader)?.delaysMicros ?? []));

function behindOf(server: ScribeStatus, leader: WorkerStatus | null): number | null {
  const known = followerOf(server, leader);
  // A durable index of 0 means that the scribe has not answered this leader yet.
  return leader === null || known === undefined || known.durableIndex === 0
    ? null
    : Math.max(0, leader.commitIndex - known.durableIndex);
}

function healthColumns(alarms: readonly Alarm[], title: string): Pick<ScribeRow, 'health' | 'state' | 'why'> {
  const own = alarmsAbout(alarms, title);
  return { health: healthOf(own), state: stateOf(own), why: own.map(describe).join('; ') };
}

function scribeRow(server: ScribeReport, alarms: readonly Alarm[], leader: WorkerStatus | null): ScribeRow {
  if (!answered(server))
    return {
      id: server.scribeId ?? '?',
      zone: null,
      address: server.address,
      ...healthColumns(alarms, `scribe ${server.scribeId ?? '?'}`),
      tailIndex: null,
      behindEntries: null,
      delayMicros: null,
      p50Micros: null,
      p99Micros: null,
      logBytes: null,
      freeBytes: null,
      snapshotIndex: null,
    };
  const { p50Micros, p99Micros } = server.history.activity;
  return {
    id: server.scribeId,
    zone: zoneOf(server),
    address: server.address,
    ...healthColumns(alarms, titleOf(server)),
    tailIndex: server.tail.index,
    behindEntries: behindOf(server, leader),
    delayMicros: delayOf(server, leader),
    p50Micros: median(recent(p50Micros)),
    p99Micros: recent(p99Micros).length === 0 ? null : Math.max(...recent(p99Micros)),
    logBytes: server.logBytes,
    freeBytes: server.freeBytes,
    snapshotIndex: server.snapshot?.index ?? null,
  };
}

const workerRow = (server: WorkerStatus, alarms: readonly Alarm[], leader: WorkerStatus | null): WorkerRow => ({
  id: server.workerId,
  zone: zoneOf(server),
  ...healthColumns(alarms, titleOf(server)),
  role: server === leader ? 'leader' : server.role === 'leader' ? 'former leader' : server.role,
  appliedIndex: server.appliedIndex,
  behindEntries: Math.max(0, server.commitIndex - server.appliedIndex),
  memory: server.memory === null ? '' : formatShare(server.memory.share),
});

/**
 * Returns whether a leader change was unplanned. If it is unknown how the new leader came to lead, the change counts as
 * a failover only if the loss of the old leader was observed.
 */
const isFailover = ({ from, how, gapMillis }: LeaderChange): boolean =>
  from !== null && (how === 'elected' || (how === 'unknown' && gapMillis !== null));

/** Returns the leader's recent activity, or nothing if there is no leader. */
function activityOf({ workers }: ClusterStatus): Activity[] {
  const leader = leaderAmong(workers);
  return leader === null ? [] : [leader.history.activity];
}

/** Returns the changes of leader in a shard of a named machine, as events of the cluster's timeline. */
function leaderEventsOf({ label, status }: ShardStatus): readonly TimelineEvent[] {
  return timelineOf(historiesOf(status), [])
    .filter(({ kind }) => kind === 'leader')
    .map((event) => ({ ...event, text: `shard ${label}: ${event.text}`, label }));
}

const historiesOf = ({ scribes, workers }: ClusterStatus) => [
  ...scribes.filter(answered).map(({ scribeId, history }) => ({ by: scribeId, events: history.events })),
  ...workers.map(({ workerId, history }) => ({ by: workerId, events: history.events })),
];

export function overviewOf(status: ClusterStatus): Overview {
  const reports = status.scribes.filter(answered);
  const leader = leaderAmong(status.workers);
  const alarms = checkHealth({ cluster: status });
  const scribes = status.scribes.map((server) => scribeRow(server, alarms, leader));
  const workers = status.workers.map((server) => workerRow(server, alarms, leader));
  const histories = historiesOf(status);
  const changes = leaderChanges(histories);
  const scribeIds = scribes.map(({ id }) => id);
  const { shards = [] } = status;
  const logs = [status, ...shards.map((shard) => shard.status)];
  const activities = logs.flatMap(activityOf);
  const leaders = logs.flatMap((log) => leaderAmong(log.workers) ?? []);
  const sum = (of: (leader: WorkerStatus) => number): number => leaders.reduce((total, one) => total + of(one), 0);
  const events = timelineOf(histories, outagesOf(status.workers, scribeIds, changes));
  return {
    clusterId: status.clusterId ?? 'unknown',
    health: healthOf(alarms),
    alarms,
    failureTolerance: status.failureTolerance,
    term: status.term,
    commitIndex: status.commitIndex,
    leader:
      leader === null
        ? null
        : { id: leader.workerId, change: changes.find(({ term }) => term === leader.term) ?? null },
    lastFailover: changes.find(isFailover) ?? null,
    knownMillis: Math.max(0, ...[...reports, ...status.workers].map(({ history }) => history.runsMillis)),
    writes:
      activities.length === 0
        ? null
        : {
            perSecond: sum(({ history }) => perSecond(history.activity)),
            p50Micros: Math.max(...activities.map(({ p50Micros }) => median(recent(p50Micros)) ?? 0)),
            p99Micros: Math.max(0, ...activities.flatMap(({ p99Micros }) => recent(p99Micros))),
          },
    batchesInFlight: sum(({ batchesInFlight }) => batchesInFlight),
    maxBatchesInFlight: sum(({ maxBatchesInFlight }) => maxBatchesInFlight),
    sessions: sum(({ sessions }) => sessions),
    scribes,
    workers,
    shards: shards.map((shard) => ({
      ...shardRow(shard, alarms),
      writesPerSecond: activityOf(shard.status).map(perSecond)[0] ?? null,
    })),
    services: describeServices(status.workers),
    charts: chartsOf(logs),
    events: mergedTimelines([events, ...shards.map(leaderEventsOf)]),
  };
}
