/** What `/metrics` tells of a scribe and of a worker. All of it is counted anyway, and rendered only when it is asked for. */
import { readdirSync } from 'node:fs';
import { performance } from 'node:perf_hooks';
import { systemClock } from '../../base/clock.ts';
import type { HttpStatus } from '../../net/status/http-status.ts';
import type { ScribeStatus, WorkerStatus } from '../../net/status/status.ts';
import type { ScribeMetrics } from '../../node/scribe/metrics.ts';
import type { WorkerMetrics } from '../../node/worker/health/metrics.ts';
import { STAGES } from '../../node/worker/health/stages.ts';
import { FINDINGS, type Finding } from '../operator/health/findings.ts';
import { expositionOf, type Metric, type Sample } from './exposition.ts';

type Value = Sample['value'] | readonly Sample[];

const metric =
  (type: Metric['type']) =>
  (name: string, help: string, value: Value): Metric => ({
    name,
    type,
    help,
    samples: Array.isArray(value) ? value : [{ value: value as Sample['value'] }],
  });
const gauge = metric('gauge');
const counter = metric('counter');
const histogram = metric('histogram');

function processMetrics(): readonly Metric[] {
  const { user, system } = process.cpuUsage();
  return [
    counter('process_cpu_seconds_total', 'Processor time that the process has used.', (user + system) / 1e6),
    gauge('process_resident_memory_bytes', 'Memory of the process.', process.memoryUsage.rss()),
    gauge(
      'process_start_time_seconds',
      'When the process started, in seconds since 1970.',
      systemClock.wallMillis() / 1000 - process.uptime(),
    ),
    gauge('process_open_fds', 'Open file descriptors.', readdirSync('/proc/self/fd').length),
    counter(
      'scriptorium_event_loop_busy_seconds_total',
      'Time in which the event loop was busy. Near one second for each second, the server is at its limit.',
      performance.eventLoopUtilization().active / 1000,
    ),
  ];
}

export function httpMetrics(status: HttpStatus): string {
  const responses = Object.entries(status.responses).map(([code, value]) => ({ labels: { code }, value }));
  return expositionOf([
    gauge('scriptorium_http_connections', 'Open connections to the HTTP port.', status.connections),
    gauge('scriptorium_http_max_connections', 'Connections that the HTTP port takes at most.', status.maxConnections),
    gauge('scriptorium_http_waiting_readers', 'Open long polls and streams of events.', status.waitingReaders),
    gauge('scriptorium_http_buffered_bytes', 'Bodies of requests that are not answered yet.', status.bufferedBytes),
    gauge('scriptorium_http_unsent_bytes', 'Responses that wait for their clients.', status.unsentBytes),
    gauge(
      'scriptorium_http_stale_files',
      '1 if the token file or the certificate cannot be read again, else 0.',
      status.problem === null ? 0 : 1,
    ),
    counter('scriptorium_http_responses_total', 'Responses, by status code.', responses),
    counter('scriptorium_http_slow_clients_total', 'Requests that were ended for a slow client.', status.slowClients),
  ]);
}

/** The certificate of a server, if it has one. */
export interface Certificate {
  readonly endsMillis: number;
}

interface Shared {
  readonly role: 'scribe' | 'worker';
  readonly id: string;
  readonly certificate: Certificate | null;
  readonly tailIndex: number;
}

function sharedMetrics(
  status: ScribeStatus | WorkerStatus,
  { role, id, certificate, tailIndex }: Shared,
): readonly Metric[] {
  const wanted = status.links?.wanted ?? [];
  const unreachable = wanted.filter(({ state, failure }) => failure !== null && state !== 'up' && state !== 'covered');
  return [
    gauge('scriptorium_info', 'Always 1. The labels name the server.', [{ labels: { role, id }, value: 1 }]),
    gauge('scriptorium_ready', '1 if the server can do its work, else 0.', status.notReady === null ? 1 : 0),
    gauge(
      'scriptorium_certificate_expiry_timestamp_seconds',
      'When the certificate of the server ends, in seconds since 1970. Only with TLS.',
      certificate === null ? [] : certificate.endsMillis / 1000,
    ),
    gauge('scriptorium_term', 'The highest election term that the server knows.', status.term),
    gauge('scriptorium_tail_index', 'Index of the last log entry that the server has.', tailIndex),
    gauge('scriptorium_commit_index', 'Index of the last log entry that it knows to be committed.', status.commitIndex),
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
  ];
}

export function scribeMetrics(status: ScribeStatus, metrics: ScribeMetrics, certificate: Certificate | null): string {
  return expositionOf([
    ...sharedMetrics(status, {
      role: 'scribe',
      id: status.scribeId,
      certificate,
      tailIndex: status.tail.index,
    }),
    gauge('scriptorium_scribe_durable_index', 'Index of the last log entry on its disk.', status.durableIndex),
    gauge('scriptorium_scribe_log_bytes', 'Size of the log on its disk.', status.logBytes),
    gauge(
      'scriptorium_scribe_log_bytes_since_snapshot',
      'The part of its log that follows the newest snapshot.',
      status.logBytesSinceSnapshot,
    ),
    gauge(
      'scriptorium_scribe_free_bytes',
      'Free space in the file system of its disk.',
      status.freeBytes === null ? [] : status.freeBytes,
    ),
    histogram(
      'scriptorium_scribe_sync_duration_seconds',
      'How long the disk took for a write and its fsync.',
      metrics.syncs,
    ),
    counter('scriptorium_scribe_written_bytes_total', 'Bytes written to the journal.', status.written.bytes),
    gauge(
      'scriptorium_scribe_damaged_ranges',
      'Parts of the log that the disk cannot read back.',
      status.damaged.length,
    ),
    counter(
      'scriptorium_scribe_repaired_batches_total',
      'Damaged batches that other scribes replaced.',
      status.repaired,
    ),
    gauge(
      'scriptorium_scribe_damaged_objects',
      'Snapshots and bundles of which the disk cannot read blocks.',
      status.objects.damaged.length,
    ),
    counter(
      'scriptorium_scribe_repaired_blocks_total',
      'Damaged blocks of objects that other scribes replaced.',
      status.objects.repairedBlocks,
    ),
    gauge('scriptorium_scribe_pack_bytes', 'Size of the packs on its disk.', status.packs.bytes),
    gauge('scriptorium_scribe_missing_packs', 'Packs that it has yet to fetch.', status.packs.missing),
    gauge('scriptorium_scribe_damaged_packs', 'Packs that its disk cannot read whole.', status.packs.damaged),
    counter(
      'scriptorium_scribe_repaired_packs_total',
      'Damaged packs that other scribes replaced.',
      status.packs.repaired,
    ),
    gauge(
      'scriptorium_scribe_snapshot_index',
      'The last log entry that its newest snapshot covers, 0 without one.',
      status.snapshot?.index ?? 0,
    ),
    ...processMetrics(),
  ]);
}

const countsOf = (findings: readonly Finding[]): readonly Sample[] =>
  Object.entries(FINDINGS).map(([code, { severity }]) => ({
    labels: { code, severity },
    value: findings.filter((finding) => finding.code === code).length,
  }));

function groupMetrics({ logs }: WorkerStatus): readonly Metric[] {
  const of = (figure: 'lag' | 'pending' | 'trimmed' | 'refused' | 'deadLetters'): readonly Sample[] =>
    logs?.groups?.lagging.map((group) => ({ labels: { log: group.log, group: group.name }, value: group[figure] })) ??
    [];
  return [
    gauge(
      'scriptorium_worker_groups',
      'Consumer groups that exist.',
      logs === undefined ? [] : (logs.groups?.count ?? 0),
    ),
    gauge('scriptorium_worker_group_lag_records', 'Records that a consumer group is not done with.', of('lag')),
    gauge(
      'scriptorium_worker_group_pending_records',
      'Records that are delivered and not acknowledged.',
      of('pending'),
    ),
    gauge(
      'scriptorium_worker_group_trimmed_records',
      'Records that were trimmed under a group, which stops it.',
      of('trimmed'),
    ),
    gauge('scriptorium_worker_group_refused_records', 'Records that the dead-letter log has refused.', of('refused')),
    counter(
      'scriptorium_worker_group_dead_letters_total',
      'Records that a group has moved to its dead-letter log.',
      of('deadLetters'),
    ),
  ];
}

function archiveMetrics({ archive }: WorkerStatus): readonly Metric[] {
  const progress = archive?.progress;
  return [
    gauge('scriptorium_archive_index', 'The last log entry that the archive can restore.', progress?.index ?? []),
    gauge(
      'scriptorium_archive_lag_seconds',
      'Age of the oldest committed entry that is not archived.',
      progress === undefined ? [] : progress.lagMillis / 1000,
    ),
    gauge(
      'scriptorium_archive_failing',
      '1 if the last attempt at some part of archiving has failed, else 0.',
      progress === undefined ? [] : Number(progress.lastError !== null),
    ),
    gauge('scriptorium_archive_gaps', 'Ranges of entries that the archive lacks.', progress?.gaps.length ?? []),
  ];
}

export function workerMetrics(
  status: WorkerStatus,
  metrics: WorkerMetrics,
  certificate: Certificate | null,
  findings: readonly Finding[] | null,
): string {
  const { workerId: id, tailIndex, commitIndex, memory } = status;
  const failures = [...metrics.proposals.failed].map(([outcome, value]) => ({ labels: { outcome }, value }));
  return expositionOf([
    ...sharedMetrics(status, { role: 'worker', id, certificate, tailIndex }),
    gauge('scriptorium_worker_leader', '1 if the worker leads, else 0.', status.role === 'leader' ? 1 : 0),
    gauge(
      'scriptorium_worker_applied_index',
      'Index of the last log entry that its state machine applied.',
      status.appliedIndex,
    ),
    gauge(
      'scriptorium_worker_scribe_lag_entries',
      'Committed log entries that a scribe does not have on its disk, as the leader knows.',
      status.scribes.flatMap(({ scribeId, durableIndex }) =>
        // 0: this leader has not heard from the scribe yet.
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
      'Log entries that it committed as leader.',
      metrics.committedEntries,
    ),
    counter('scriptorium_worker_proposals_total', 'Proposals by outcome: `applied`, or the code of an error.', [
      { labels: { outcome: 'applied' }, value: metrics.proposals.applied },
      ...failures,
    ]),
    counter('scriptorium_worker_reads_total', 'Linearizable reads that its state machine was asked.', metrics.reads),
    counter('scriptorium_worker_elections_total', 'Elections that the worker began.', metrics.elections),
    counter('scriptorium_worker_leaderships_total', 'How often the worker became leader.', metrics.leaderships),
    counter('scriptorium_worker_restarts_total', 'How often its state machine was built anew.', metrics.restarts),
    counter(
      'scriptorium_worker_engine_comparisons_total',
      'How often it had all keys of its engine compared, as leader.',
      metrics.comparisons,
    ),
    counter(
      'scriptorium_worker_engine_differences_total',
      "How often its engine differed from the leader's.",
      metrics.differences,
    ),
    gauge(
      'scriptorium_worker_state_memory_ratio',
      'Part of the memory for the state that the state needs. From 0.75 on, commands are refused.',
      memory === null ? [] : memory.share,
    ),
    gauge(
      'scriptorium_worker_snapshot_failures',
      'Attempts to take a snapshot that have failed in a row.',
      status.snapshots.failures,
    ),
    gauge(
      'scriptorium_findings',
      'Findings about the whole cluster, by code and severity. Only on the leader.',
      findings === null ? [] : countsOf(findings),
    ),
    gauge('scriptorium_worker_sessions', 'Sessions of clients in the state.', status.sessions),
    ...groupMetrics(status),
    ...archiveMetrics(status),
    gauge('scriptorium_worker_logs', 'Named logs that exist.', status.logs?.count ?? []),
    gauge('scriptorium_worker_logs_bytes', 'Size of the records of all named logs.', status.logs?.bytes ?? []),
    gauge(
      'scriptorium_worker_logs_cold_bytes',
      'Size of the packs that are only in the archive.',
      status.logs === undefined ? [] : (status.logs.storage?.coldBytes ?? 0),
    ),
    gauge(
      'scriptorium_worker_largest_log_bytes',
      'Size of the records of the largest named log.',
      status.logs === undefined ? [] : (status.logs.largest[0]?.bytes ?? 0),
    ),
    ...processMetrics(),
  ]);
}
