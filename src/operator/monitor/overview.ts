/**
 * What an operator asks first about a running cluster: who leads since when, which scribe is slow, when was the last
 * failover. Made from the statuses of all servers, for the dashboard and for `top`.
 */
import { formatCount, formatMicros, formatShare, formatSpan } from '../../base/format.ts';
import { median } from '../../base/median.ts';
import { leaderAmong } from '../../rpc/status-queries.ts';
import type { Activity } from '../../status/event-history.ts';
import type { FollowingScribe, ScribeStatus, WorkerStatus } from '../../status/status.ts';
import { type Charts, chartsOf } from './charts.ts';
import { answered, type ClusterStatus, FENCED, isFenced, type ScribeReport } from './cluster-status.ts';
import { type LeaderChange, leaderChanges, type TimelineEvent, timelineOf } from './timeline.ts';

/** `good`: as it should be. `warning`: it works, but needs a look. `bad`: it does not work. */
export type Health = 'good' | 'warning' | 'bad';

interface ScribeRow {
  readonly id: string;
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
  /** What is wrong, one sentence each. Empty if all is well. */
  readonly problems: readonly string[];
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
  readonly charts: Charts;
  /** The newest first. */
  readonly events: readonly TimelineEvent[];
}

/** Intervals of `Activity` that count as "the last seconds". */
const RECENT = 5;
/** A scribe is slow if it needs this many times as long as the others, and this much longer. */
const SLOW_RATIO = 3;
const SLOW_MICROS = 2000;
/** A scribe is slow if it lacks what the cluster commits in this time, and more than a few entries. */
const BEHIND_MILLIS = 500;
/** A worker that has not come back for longer was taken away. */
const GONE_MILLIS = 10 * 60_000;
const BEHIND_ENTRIES = 16;

const recent = (values: readonly number[]): readonly number[] => values.slice(-RECENT).filter((value) => value > 0);

const perSecond = ({ amounts, intervalMillis }: Activity): number => {
  const last = amounts.slice(-RECENT);
  return last.reduce((sum, amount) => sum + amount, 0) / (Math.max(1, last.length) * (intervalMillis / 1000));
};

const diskOf = (it: ScribeStatus): number | null => median(recent(it.history.activity.p50Micros));

const followed = ({ scribeId }: ScribeStatus, leader: WorkerStatus | null): FollowingScribe | undefined =>
  leader?.scribes.find((one) => one.scribeId === scribeId);

const delayOf = (it: ScribeStatus, leader: WorkerStatus | null): number | null =>
  median(recent(followed(it, leader)?.delaysMicros ?? []));

function behindOf(it: ScribeStatus, leader: WorkerStatus | null): number | null {
  const known = followed(it, leader);
  // A new leader has not heard yet how far a scribe is.
  return leader === null || known === undefined || known.durableIndex === 0
    ? null
    : Math.max(0, leader.commitIndex - known.durableIndex);
}

/** True if a duration is much longer than the usual one. */
const isLong = (own: number | null, typical: number | null): own is number =>
  own !== null && typical !== null && own > SLOW_RATIO * typical && own > typical + SLOW_MICROS;

/** Why a scribe that answers is slow, in words; null if it is not. */
function whySlow(it: ScribeStatus, others: readonly ScribeStatus[], leader: WorkerStatus | null): string | null {
  const behind = behindOf(it, leader);
  const rate = leader === null ? 0 : perSecond(leader.history.activity);
  if (behind !== null && behind > Math.max(BEHIND_ENTRIES, (rate * BEHIND_MILLIS) / 1000))
    return `it lacks ${formatCount(behind)} committed entries`;
  const typical = median(others.flatMap((other) => delayOf(other, leader) ?? []));
  const delay = delayOf(it, leader);
  if (!isLong(delay, typical)) return null;
  const isDisk = isLong(diskOf(it), median(others.flatMap((other) => diskOf(other) ?? [])));
  const cause = isDisk ? 'its disk is slow' : 'its network or processor is slow, not its disk';
  return `it takes ${formatMicros(delay)} for a write, the others ${formatMicros(typical ?? 0)}: ${cause}`;
}

function scribeRow(it: ScribeReport, others: readonly ScribeStatus[], leader: WorkerStatus | null): ScribeRow {
  if (!answered(it))
    return {
      id: it.scribeId ?? '?',
      address: it.address,
      health: 'bad',
      state: 'unreachable',
      why: it.why,
      tailIndex: null,
      behindEntries: null,
      delayMicros: null,
      p50Micros: null,
      p99Micros: null,
      logBytes: null,
      freeBytes: null,
      snapshotIndex: null,
    };
  const wrong = it.state !== 'ok' ? it.state : isFenced(it, leader) ? 'fenced' : it.noSpace ? 'no space' : null;
  const slow = whySlow(it, others, leader);
  const { p50Micros, p99Micros } = it.history.activity;
  return {
    id: it.scribeId,
    address: it.address,
    health: wrong !== null ? 'bad' : slow !== null ? 'warning' : 'good',
    state: wrong ?? (slow === null ? 'ok' : 'slow'),
    why: wrong === 'fenced' ? `${FENCED}; replace it` : (slow ?? ''),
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

const workerRow = (it: WorkerStatus, leader: WorkerStatus | null): WorkerRow => ({
  id: it.workerId,
  health: it.notReady === null ? 'good' : 'bad',
  role: it === leader ? 'leader' : it.role === 'leader' ? 'former leader' : it.role,
  state: it.notReady === null ? 'ok' : 'not ready',
  why: it.notReady ?? '',
  appliedIndex: it.appliedIndex,
  behindEntries: Math.max(0, it.commitIndex - it.appliedIndex),
  memory: it.memory === null ? '' : formatShare(it.memory.share),
});

/** Workers that were lost in the last minutes and have not come back, with how long ago. */
function goneWorkers({ workers, scribes }: ClusterStatus): ReadonlyMap<string, number> {
  const here = new Set([
    ...workers.map(({ workerId }) => workerId),
    ...scribes.flatMap((scribe) => (scribe.scribeId === null ? [] : scribe.scribeId)),
  ]);
  const gone = new Map<string, number>();
  for (const { history } of workers)
    for (const { kind, who, ageMillis } of history.events)
      if (kind === 'lost' && !here.has(who) && ageMillis < GONE_MILLIS)
        gone.set(who, Math.min(ageMillis, gone.get(who) ?? Number.POSITIVE_INFINITY));
  return gone;
}

function problemsOf(status: ClusterStatus, scribes: readonly ScribeRow[], workers: readonly WorkerRow[]): string[] {
  const silent = status.unreachableWorkers.map((address) => `the worker at ${address} does not answer`);
  const gone = [...goneWorkers(status)].map(([id, ageMillis]) => `worker ${id}: gone for ${formatSpan(ageMillis)}`);
  const last = gone.length > 0 && workers.length === 1 ? ['only one worker is left: nobody can replace it'] : [];
  return [
    ...(status.leader === null ? ['no worker leads'] : []),
    ...(status.quorum ? [] : ['too few scribes can store: nothing new can be written']),
    ...scribes.filter(({ health }) => health !== 'good').map(({ id, state }) => `scribe ${id}: ${state}`),
    ...workers.filter(({ health }) => health !== 'good').map(({ id, state }) => `worker ${id}: ${state}`),
    ...(silent.length > 0 ? silent : gone),
    ...last,
  ];
}

/** Whether a worker had to take over. A change that nobody has noted and that took no time was a planned one. */
const isFailover = ({ from, how, gapMillis }: LeaderChange): boolean =>
  from !== null && (how === 'elected' || (how === 'unknown' && gapMillis !== null));

export function overviewOf(status: ClusterStatus): Overview {
  const reports = status.scribes.filter(answered);
  const leader = leaderAmong(status.workers);
  const scribes = status.scribes.map((it) =>
    scribeRow(
      it,
      reports.filter((other) => other !== it),
      leader,
    ),
  );
  const workers = status.workers.map((it) => workerRow(it, leader));
  const witnesses = [
    ...reports.map(({ scribeId, history }) => ({ by: scribeId, events: history.events })),
    ...status.workers.map(({ workerId, history }) => ({ by: workerId, events: history.events })),
  ];
  const changes = leaderChanges(witnesses);
  const activity = leader?.history.activity ?? null;
  const isDown = leader === null || !status.quorum;
  const problems = problemsOf(status, scribes, workers);
  return {
    clusterId: status.clusterId ?? 'unknown',
    health: isDown ? 'bad' : problems.length > 0 ? 'warning' : 'good',
    problems,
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
    charts: chartsOf(status.scribes, status.workers),
    events: timelineOf(witnesses),
  };
}
