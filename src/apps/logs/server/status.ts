/**
 * Turns a worker's summary of its named logs (kept by summary.ts) into status lines, tables, alarms and metrics. Only a
 * few logs and groups are listed, so the output does not grow with their number.
 */

import type { AlarmKind, Alarms } from '../../../base/alarms/alarms.ts';
import { formatBytes, formatCount, formatCounted } from '../../../base/format.ts';
import {
  counter,
  gauge,
  type MetricSample,
  type ServiceMetric,
  type ServiceStatus,
  type ServicesStatus,
  type StatusTable,
  type StatusTile,
  statsOf,
} from '../../../net/status/services.ts';
import type { GroupStatus } from '../format/groups.ts';
import { isHidden } from '../format/hidden-logs.ts';

/** One named log in a `LogsStatus`. */
export interface LogStats {
  /** The log's name. */
  readonly name: string;
  /** Number of records that the log holds now. */
  readonly records: number;
  /** The size of its records, with 12 bytes of header for each. */
  readonly bytes: number;
  /** Records appended in about the last second. It is 0 until the log's size was measured twice in a row. */
  readonly recordsPerSecond: number;
}

/** One consumer group in a `LogsStatus`. */
export interface GroupStats extends GroupStatus {
  /** The name of the log that the group reads. */
  readonly log: string;
  /** The group's name within that log. */
  readonly name: string;
  /** The part of `pending` that has failed and waits for a retry. */
  readonly waiting?: number;
}

/**
 * A summary of the named logs, refreshed once a second. Each refresh measures the next 5,000 logs, so `bytes` and
 * `largest` can be out of date. With 50,000 logs, for example, it takes 10 seconds to measure them all.
 */
export interface LogsStatus {
  /** How many logs there are. */
  readonly count: number;
  /** Total size of the records of all logs, in memory and in data blobs. */
  readonly bytes: number;
  /** Where the records are. */
  readonly storage?: {
    /** The size of the records in each worker's memory. */
    readonly tailBytes: number;
    /** The number of data blobs. */
    readonly dataBlobs: number;
    /** The total size of the data blobs. */
    readonly dataBlobBytes: number;
    /** The part of `dataBlobBytes` that is cold: it is in the archive, and scribes need not keep it. Absent if 0. */
    readonly coldBytes?: number;
  };
  /** Why flushing or compaction is failing. Only the leader sets this. If the failure lasts, appends are refused. */
  readonly flushError?: string;
  /** Set while expiry and timers are on hold after a restore. Unlike the other fields, it is never out of date. */
  readonly isHeld?: boolean;
  /** Up to ten logs, the largest first. */
  readonly largest: readonly LogStats[];
  /** Up to ten logs, the busiest first. If very many logs are busy, these ten are chosen from a sample. */
  readonly busiest: readonly LogStats[];
  /**
   * The number of consumer groups, and up to 20 of them. Groups that need an operator come first, and then those that
   * lag most. Absent if there are no groups.
   */
  readonly groups?: { readonly count: number; readonly lagging: readonly GroupStats[] } | undefined;
}

export const logsStats = (status: ServicesStatus | null | undefined): LogsStatus | undefined => statsOf(status, 'logs');

const STOPPED_GROUP: AlarmKind = {
  code: 'stopped-group',
  severity: 'warning',
  scope: 'cluster',
  costs: 'its consumers get no records',
  remedy: 'call `skipTrimmed` to go on without those records, or delete the group',
};

const REFUSED_DEAD_LETTERS: AlarmKind = {
  code: 'refused-dead-letters',
  severity: 'warning',
  scope: 'cluster',
  costs: 'these records stay pending',
  remedy: 'give the group a dead-letter log that is neither closed nor acquired by a writer',
};

const HELD_EXPIRY: AlarmKind = {
  code: 'held-expiry',
  severity: 'warning',
  scope: 'cluster',
  costs: 'retention drops no record, no stream expires, and no timer fires',
  remedy: 'save or change what is to stay, and run `scriptorium release`',
};

const FAILING_FLUSH: AlarmKind = {
  code: 'failing-flush',
  severity: 'bad',
  scope: 'cluster',
  costs: 'appends to named logs may be refused, and dropped records keep their space',
  remedy: 'fix what the error names; the leader tries again by itself',
};

/**
 * Raises or clears the alarms of named logs. The replicated state is the same on every worker, so only the leader
 * raises alarms about it, to avoid duplicates.
 */
export function updateLogsAlarms(alarms: Alarms, logs: LogsStatus, leads: boolean): void {
  const { isHeld, flushError } = logs;
  alarms.update(HELD_EXPIRY, leads && isHeld === true ? 'expiry and timers are held since a restore' : null);
  alarms.update(FAILING_FLUSH, flushError === undefined ? null : 'flushing named logs fails', {
    cause: flushError,
  });
  const groups = leads ? (logs.groups?.lagging ?? []) : [];
  const stopped = groups.filter(({ trimmed }) => trimmed > 0);
  updateGroupAlarm(alarms, STOPPED_GROUP, 'unprocessed records were trimmed, which has stopped', stopped);
  const refused = groups.filter((group) => group.refused > 0);
  updateGroupAlarm(alarms, REFUSED_DEAD_LETTERS, 'a dead-letter log refuses the records of', refused);
}

/**
 * Raises an alarm about `groups`, or clears it if the list is empty. The names of groups and logs are user data, so
 * they go in the alarm's `cause`: bug reports include an alarm's message, but leave out its cause.
 */
function updateGroupAlarm(alarms: Alarms, kind: AlarmKind, problem: string, groups: readonly GroupStats[]): void {
  const message = groups.length === 0 ? null : `${problem} ${formatCounted(groups.length, 'consumer group')}`;
  const names = groups.map(({ name, log }) => `${shortened(name)} of ${shortened(log)}`);
  alarms.update(kind, message, { cause: names.join(', ') });
}

export const logsStatus = (logs: LogsStatus): ServiceStatus => ({
  stats: logs,
  lines: [describeLogs(logs), ...describeGroups(logs)],
  tiles: [logsTile(logs)],
  tables: logTables(logs),
});

function describeDataBlobs({
  dataBlobs,
  dataBlobBytes,
  tailBytes,
  coldBytes,
}: NonNullable<LogsStatus['storage']>): string {
  const flushed = `${formatBytes(dataBlobBytes)} in ${formatCounted(dataBlobs, 'data blob')}`;
  const all = `${formatBytes(tailBytes)} in memory, ${flushed}`;
  if (coldBytes === undefined) return all;
  const warm = formatBytes(dataBlobBytes - coldBytes);
  return `${all} (${warm} on all scribes, ${formatBytes(coldBytes)} left to the archive)`;
}

/** The name of a hidden log would mean nothing to a user. */
const shownName = ({ name }: LogStats): string => (isHidden(name) ? "a log's snapshot or import" : name);

function describeLogs(logs: LogsStatus): string {
  const { count, bytes, storage, flushError } = logs;
  const [largest] = logs.largest;
  const [busiest] = logs.busiest;
  const parts = [`${formatCounted(count, 'named log')}, ${formatBytes(bytes)}`];
  if (largest !== undefined) parts.push(`largest ${shownName(largest)} (${formatBytes(largest.bytes)})`);
  if (busiest !== undefined) parts.push(`busiest ${shownName(busiest)} (${formatCount(busiest.recordsPerSecond)}/s)`);
  if (storage !== undefined && storage.dataBlobs > 0) parts.push(describeDataBlobs(storage));
  if (flushError !== undefined) parts.push(`FLUSHING FAILS: ${flushError}`);
  return parts.join('; ');
}

function describeGroup({ log, name, lag, pending, waiting = 0, deadLetters, trimmed, refused }: GroupStats): string {
  const parts = [`lag ${formatCount(lag)}`, `${formatCount(pending)} pending`];
  if (waiting > 0) parts.push(`${formatCount(waiting)} of them waiting for a retry`);
  if (deadLetters > 0) parts.push(`${formatCounted(deadLetters, 'dead letter')} so far`);
  if (refused > 0) parts.push(`${formatCount(refused)} refused by the dead-letter log`);
  if (trimmed > 0) parts.push(`STOPPED: ${formatCount(trimmed)} trimmed before being processed; call skipTrimmed()`);
  return `group ${name} of ${log}: ${parts.join(', ')}`;
}

export function describeGroups({ groups }: Pick<LogsStatus, 'groups'>): readonly string[] {
  if (groups === undefined) return [];
  const others = groups.count - groups.lagging.length;
  return [...groups.lagging.map(describeGroup), ...(others > 0 ? [`and ${formatCounted(others, 'other group')}`] : [])];
}

function logsTile({ count, bytes, storage, flushError }: LogsStatus): StatusTile {
  const tile = { label: 'Named logs', value: formatCount(count) };
  if (flushError !== undefined) return { ...tile, note: `flushing fails: ${flushError}`, health: 'warning' };
  const note =
    storage === undefined || storage.dataBlobs === 0 ? `${formatBytes(bytes)} in memory` : describeDataBlobs(storage);
  return { ...tile, note, health: 'good' };
}

const NAME_END_LENGTH = 24;

/** Shortens a long name for display. Keeps both ends, because that is where names usually differ. */
const shortened = (name: string): string =>
  name.length <= 2 * NAME_END_LENGTH + 1 ? name : `${name.slice(0, NAME_END_LENGTH)}…${name.slice(-NAME_END_LENGTH)}`;

const logTable = (
  title: string,
  column: string,
  logs: readonly LogStats[],
  cellOf: (log: LogStats) => string,
): StatusTable => ({
  title,
  head: ['log', column],
  rows: logs.map((log) => ({ health: 'good', why: '', cells: [shortened(shownName(log)), cellOf(log)] })),
});

const groupTable = (groups: readonly GroupStats[]): StatusTable => ({
  title: 'Consumer groups that lag most',
  head: ['group', 'lag', 'pending', 'dead letters so far'],
  rows: groups.map(({ log, name, lag, pending, deadLetters, trimmed }) => ({
    health: trimmed > 0 ? 'warning' : 'good',
    why: '',
    cells: [
      `${shortened(name)} of ${shortened(log)}` +
        (trimmed > 0 ? `: stopped, ${formatCount(trimmed)} trimmed before being processed` : ''),
      ...[lag, pending, deadLetters].map(formatCount),
    ],
  })),
});

const logTables = (logs: LogsStatus): readonly StatusTable[] => [
  logTable('Largest logs', 'size', logs.largest, ({ bytes }) => formatBytes(bytes)),
  logTable('Busiest logs', 'records', logs.busiest, (log) => `${formatCount(log.recordsPerSecond)}/s`),
  ...(logs.groups === undefined ? [] : [groupTable(logs.groups.lagging)]),
];

export function logsMetrics(logs: LogsStatus): readonly ServiceMetric[] {
  const of = (field: 'lag' | 'pending' | 'waiting' | 'trimmed' | 'refused' | 'deadLetters'): readonly MetricSample[] =>
    logs.groups?.lagging.map((group) => ({
      labels: { log: group.log, group: group.name },
      value: group[field] ?? 0,
    })) ?? [];
  return [
    gauge('scriptorium_worker_groups', 'Consumer groups that exist.', logs.groups?.count ?? 0),
    gauge('scriptorium_worker_group_lag_records', 'Records that a consumer group is not done with.', of('lag')),
    gauge(
      'scriptorium_worker_group_pending_records',
      'Records that are delivered and not acknowledged.',
      of('pending'),
    ),
    gauge(
      'scriptorium_worker_group_waiting_records',
      'Pending records that have failed and wait for a retry.',
      of('waiting'),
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
    gauge('scriptorium_worker_logs', 'Named logs that exist.', logs.count),
    gauge('scriptorium_worker_logs_bytes', 'Size of the records of all named logs.', logs.bytes),
    gauge(
      'scriptorium_worker_logs_cold_bytes',
      'Size of the data blobs that some or all scribes have left to the archive.',
      logs.storage?.coldBytes ?? 0,
    ),
    gauge(
      'scriptorium_worker_largest_log_bytes',
      'Size of the records of the largest named log.',
      logs.largest[0]?.bytes ?? 0,
    ),
  ];
}
