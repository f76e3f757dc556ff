/**
 * The Prometheus metrics that `/metrics` serves for a process, a scribe and a worker. The servers keep these counts
 * whether or not they are scraped; this file only reads them at each scrape.
 */

import { performance } from 'node:perf_hooks';
import type { Alarm, AlarmKind } from '../../base/alarms/alarms.ts';
import { SERVER_ALARMS } from '../../base/alarms/kinds.ts';
import { systemClock } from '../../base/clock.ts';
import { histogram, type Metric } from '../../net/status/histogram.ts';
import { descriptors } from '../../net/status/process-status.ts';
import { counter, gauge, type MetricSample } from '../../net/status/services.ts';
import type { ScribeStatus, WorkerStatus } from '../../net/status/status.ts';
import { processBytes } from '../../net/status/threads.ts';
import type { ScribeMetrics } from '../../node/scribe/metrics.ts';
import type { WorkerMetrics } from '../../node/worker/health/metrics.ts';
import { STAGES } from '../../node/worker/health/stages.ts';
import { DERIVED_ALARMS } from '../operator/health/kinds.ts';
import { withLabels } from './exposition.ts';

export const eventLoopMetric = (): Metric =>
  counter(
    'scriptorium_event_loop_busy_seconds_total',
    'Time in which the event loop was busy. At a rate near 1, the server is at its limit.',
    performance.eventLoopUtilization().active / 1000,
  );

export function processMetrics(): readonly Metric[] {
  const { user, system } = process.cpuUsage();
  return [
    counter('process_cpu_seconds_total', 'Processor time that the process has used.', (user + system) / 1e6),
    gauge('process_resident_memory_bytes', 'Memory of the process.', processBytes()),
    gauge(
      'process_start_time_seconds',
      'When the process started, in seconds since 1970.',
      systemClock.wallMillis() / 1000 - process.uptime(),
    ),
    gauge('process_open_fds', 'Open file descriptors.', descriptors()?.open ?? 0),
    eventLoopMetric(),
  ];
}

/** The part of a server's TLS certificate that the metrics report. */
export interface Certificate {
  /** When the certificate expires, in milliseconds since 1970. */
  readonly endsMillis: number;
}

interface Shared {
  readonly role: 'scribe' | 'worker';
  readonly id: string;
  readonly certificate: Certificate | null;
  readonly tailIndex: number;
}

/** Returns the readiness gauge. `whyNot` is the reason why the server is not ready, or null if it is ready. */
export const readiness = (whyNot: string | null): Metric =>
  gauge('scriptorium_ready', '1 if the server can do its work, else 0.', whyNot === null ? 1 : 0);

/** Returns the metrics that scribes and workers both have. A node runs both, so a label `role` keeps them apart. */
function sharedMetrics(
  status: ScribeStatus | WorkerStatus,
  { role, id, certificate, tailIndex }: Shared,
): readonly Metric[] {
  const wanted = status.links?.wanted ?? [];
  const unreachable = wanted.filter(({ state, failure }) => failure !== null && state !== 'up' && state !== 'covered');
  return withLabels({ role }, [
    gauge('scriptorium_info', 'Always 1. The labels name the server.', [{ labels: { id }, value: 1 }]),
    readiness(status.notReady),
    gauge(
      'scriptorium_certificate_expiry_timestamp_seconds',
      'When the certificate of the server ends, in seconds since 1970. Only with TLS.',
      certificate === null ? [] : certificate.endsMillis / 1000,
    ),
    gauge('scriptorium_term', 'The highest election term that the server knows.', status.term),
    gauge('scriptorium_tail_index', 'Index of the last log entry that the server has.', tailIndex),
    gauge('scriptorium_commit_index', 'Index of the last log entry known to be committed.', status.commitIndex),
    gauge('scriptorium_links', 'Open links to scribes and workers.', status.links?.peers.length ?? 0),
    gauge(
      'scriptorium_unreachable_addresses',
      'Addresses that the server tries in vain to connect to. Its status says why.',
      unreachable.length,
    ),
    counter('scriptorium_link_refusals_total', 'Handshakes that failed.', status.links?.refusals ?? 0),
    counter(
      'scriptorium_link_violations_total',
      'Links that were closed because the other server broke the protocol.',
      status.links?.violations ?? 0,
    ),
  ]);
}

export function scribeMetrics(
  status: ScribeStatus,
  metrics: ScribeMetrics,
  certificate: Certificate | null,
): readonly Metric[] {
  return [
    ...sharedMetrics(status, {
      role: 'scribe',
      id: status.scribeId,
      certificate,
      tailIndex: status.tail.index,
    }),
    gauge('scriptorium_scribe_durable_index', "Index of the last log entry on the scribe's disk.", status.durableIndex),
    gauge('scriptorium_scribe_log_bytes', "Size of the log on the scribe's disk.", status.logBytes),
    gauge(
      'scriptorium_scribe_log_bytes_since_snapshot',
      "Size of the scribe's log after the newest snapshot.",
      status.logBytesSinceSnapshot,
    ),
    gauge(
      'scriptorium_scribe_free_bytes',
      "Free space in the scribe's file system.",
      status.freeBytes === null ? [] : status.freeBytes,
    ),
    histogram(
      'scriptorium_scribe_sync_duration_seconds',
      'How long the disk took for a write and its fsync. The empty blocks that seal an idle log are not counted.',
      [{ value: metrics.syncs }],
    ),
    counter('scriptorium_scribe_written_bytes_total', 'Bytes written to the journal.', status.written.bytes),
    gauge(
      'scriptorium_scribe_damaged_ranges',
      'Parts of the log that the disk cannot read back.',
      status.damaged.length,
    ),
    counter(
      'scriptorium_scribe_repaired_batches_total',
      'Damaged batches that were repaired from other scribes.',
      status.repaired,
    ),
    gauge(
      'scriptorium_scribe_damaged_objects',
      'Snapshots and bundles that have unreadable blocks.',
      status.objects.damaged.length,
    ),
    counter(
      'scriptorium_scribe_repaired_objects_total',
      'Damaged snapshots and bundles that were repaired from other scribes.',
      status.objects.repaired,
    ),
    gauge('scriptorium_scribe_data_blob_bytes', "Size of the data blobs on the scribe's disk.", status.dataBlobs.bytes),
    gauge(
      'scriptorium_scribe_missing_data_blobs',
      'Data blobs that the scribe has yet to fetch.',
      status.dataBlobs.missing,
    ),
    gauge('scriptorium_scribe_damaged_data_blobs', 'Data blobs that have unreadable blocks.', status.dataBlobs.damaged),
    counter(
      'scriptorium_scribe_repaired_data_blobs_total',
      'Damaged data blobs that were repaired from other scribes.',
      status.dataBlobs.repaired,
    ),
    counter(
      'scriptorium_scribe_native_read_bytes_total',
      'Bytes of data blobs that the addon has sent to readers.',
      status.dataBlobs.nativeReads?.replyBytes ?? 0,
    ),
    counter(
      'scriptorium_scribe_aborted_readers_total',
      'Links that were aborted because their unsent replies occupied memory that other readers needed.',
      status.dataBlobs.nativeReads?.abortedLinks ?? 0,
    ),
    gauge(
      'scriptorium_scribe_snapshot_index',
      "The last log entry that the scribe's newest snapshot covers; 0 if it has no snapshot.",
      status.snapshot?.index ?? 0,
    ),
  ];
}

/** Returns the metrics that a scribe has only for the shard of a named machine. */
export const quotaMetrics = ({ quota }: ScribeStatus): readonly Metric[] => [
  gauge(
    'scriptorium_shard_used_bytes',
    "Size of a shard's log, snapshots and data blobs on the scribe's disk.",
    quota?.usedBytes ?? [],
  ),
  gauge('scriptorium_shard_quota_bytes', "The size that a shard may reach on the scribe's disk.", quota?.bytes ?? []),
];

/** The metrics that describe a whole server or its disk. All shards of a server would have the same value. */
const NOT_OF_A_SHARD: ReadonlySet<string> = new Set([
  'scriptorium_info',
  'scriptorium_certificate_expiry_timestamp_seconds',
  'scriptorium_scribe_free_bytes',
  'scriptorium_scribe_sync_duration_seconds',
  'scriptorium_scribe_written_bytes_total',
  'scriptorium_scribe_repaired_batches_total',
  'scriptorium_scribe_native_read_bytes_total',
  'scriptorium_scribe_aborted_readers_total',
]);

/** Turns a server's metrics for the shard `label` into series that can stand beside those of shard 0. */
export const ofShard = (label: string, metrics: readonly Metric[]): readonly Metric[] =>
  withLabels(
    { shard: label },
    metrics.filter(({ name }) => !NOT_OF_A_SHARD.has(name)),
  );

/** What the leader reports of the whole cluster. */
interface ClusterHealth {
  readonly failureTolerance: number;
  /** The alarms that are raised now, anywhere in the cluster. */
  readonly raised: readonly Alarm[];
  /** The kinds of alarms that this worker and its services can raise. */
  readonly kinds: readonly AlarmKind[];
}

/**
 * Counts the raised alarms by code and severity. A known kind of alarm that is not raised gets the count 0, so that its
 * time series exists before the alarm is first raised.
 */
function countsOf({ raised, kinds }: ClusterHealth): readonly MetricSample[] {
  const builtIn = Object.entries(DERIVED_ALARMS).map(([code, { severity }]) => ({ code, severity }));
  const counts = new Map<string, MetricSample>();
  const add = ({ code, severity }: Pick<Alarm, 'code' | 'severity'>, count: number): void => {
    const key = `${severity} ${code}`;
    counts.set(key, { labels: { code, severity }, value: (counts.get(key)?.value ?? 0) + count });
  };
  for (const possible of [...builtIn, ...SERVER_ALARMS, ...kinds]) add(possible, 0);
  for (const alarm of raised) add(alarm, 1);
  return [...counts.values()];
}

/** Without a leader nobody reports the cluster's alarms. So each worker that knows of no leader reports this one. */
const NO_LEADER: MetricSample = {
  labels: { code: 'no-leader', severity: DERIVED_ALARMS['no-leader'].severity },
  value: 1,
};

/** Returns the metrics of a worker. `certificate` is null without TLS, and `health` is null unless the worker leads. */
export function workerMetrics(
  status: WorkerStatus,
  metrics: WorkerMetrics,
  certificate: Certificate | null,
  health: ClusterHealth | null,
  ofServices: readonly Metric[],
): readonly Metric[] {
  const { workerId: id, tailIndex, commitIndex, memory, bounds = [] } = status;
  const failures = [...metrics.proposals.failed].map(([outcome, value]) => ({ labels: { outcome }, value }));
  return [
    ...sharedMetrics(status, { role: 'worker', id, certificate, tailIndex }),
    gauge('scriptorium_worker_leader', '1 if the worker leads, else 0.', status.role === 'leader' ? 1 : 0),
    gauge(
      'scriptorium_worker_applied_index',
      "Index of the last log entry that the worker's state machine has applied.",
      status.appliedIndex,
    ),
    gauge(
      'scriptorium_worker_scribe_lag_entries',
      'Committed log entries that a scribe does not have on its disk, according to the leader.',
      status.scribes.flatMap(({ scribeId, durableIndex }) =>
        // A durable index of 0 means that the scribe has not answered this leader yet, so its lag is unknown.
        durableIndex === 0 ? [] : { labels: { scribe: scribeId }, value: Math.max(0, commitIndex - durableIndex) },
      ),
    ),
    gauge(
      'scriptorium_worker_batches_in_flight',
      'Batches sent by the leader and not yet committed.',
      status.batchesInFlight,
    ),
    histogram(
      'scriptorium_worker_stage_duration_seconds',
      'How long batches spent in each stage while the worker led.',
      STAGES.map((stage) => ({ labels: { stage }, value: metrics.stages.durations[stage] })),
    ),
    counter(
      'scriptorium_worker_committed_entries_total',
      'Log entries that the worker committed as leader.',
      metrics.committedEntries,
    ),
    counter(
      'scriptorium_worker_proposals_total',
      'Proposals by outcome: `applied`, or the code of an error. COMMAND_FAILED means that a typed command in it threw.',
      [{ labels: { outcome: 'applied' }, value: metrics.proposals.applied }, ...failures],
    ),
    counter('scriptorium_worker_reads_total', "Linearizable reads of the worker's state machine.", metrics.reads),
    counter('scriptorium_worker_elections_total', 'Elections that the worker began.', metrics.elections),
    counter('scriptorium_worker_leaderships_total', 'How often the worker became leader.', metrics.leaderships),
    counter('scriptorium_worker_restarts_total', "How often the worker's state machine was rebuilt.", metrics.restarts),
    gauge(
      'scriptorium_worker_state_memory_ratio',
      'Share of its memory limit that the state uses. At 0.75 or more, commands are refused.',
      memory === null ? [] : memory.share,
    ),
    gauge(
      'scriptorium_worker_snapshot_failures',
      'Attempts to take a snapshot that have failed in a row.',
      status.snapshots.failures,
    ),
    gauge(
      'scriptorium_alarms',
      'Alarms in the whole cluster, by code and severity. Only on the leader, except for `no-leader`.',
      health !== null ? countsOf(health) : status.leader === null ? [NO_LEADER] : [],
    ),
    gauge(
      'scriptorium_failure_tolerance',
      'How many more voters may be lost before writes stop. Only on the leader.',
      health?.failureTolerance ?? [],
    ),
    gauge('scriptorium_worker_sessions', 'Sessions of clients in the state.', status.sessions),
    gauge(
      'scriptorium_worker_bound_used',
      'How much of a bound is used. If each log or group has the bound, the use of the fullest.',
      bounds.map(({ name, used }) => ({ labels: { bound: name }, value: used })),
    ),
    gauge(
      'scriptorium_worker_bound_limit',
      'The use at which a bound is full.',
      bounds.map(({ name, limit }) => ({ labels: { bound: name }, value: limit })),
    ),
    ...ofServices,
  ];
}
