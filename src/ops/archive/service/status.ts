/** The statistics, alarms, metrics and status line that a worker reports about the archive. */

import type { Alarm, AlarmKind, Alarms } from '../../../base/alarms/alarms.ts';
import { formatCount, formatCounted, formatSpan } from '../../../base/format.ts';
import type { ArchiveSetting } from '../../../core/types.ts';
import {
  counter,
  gauge,
  type ServiceMetric,
  type ServiceStatus,
  type ServicesStatus,
  statsOf,
} from '../../../net/status/services.ts';

/** What this leader has found by scrubbing, which means reading archived objects back and repairing them. */
export interface ScrubStats {
  /** The number of times that an object was read in full and found intact. */
  readonly passed: number;
  /** The number of times that an object was rewritten from the scribes. */
  readonly repaired: number;
  /** The number of damaged objects that cannot be repaired. */
  readonly damaged: number;
  /** The number of missing objects that cannot be repaired. A range of missing log entries counts as one object. */
  readonly missing: number;
  /** The number of data blobs that are still needed, but have no good copy in the archive or on any scribe. */
  readonly lostDataBlobs: number;
  /** The error message for one of the damaged or missing objects, or null if there is no such object. */
  readonly fault: string | null;
}

/** The leader's progress in archiving. */
export interface ArchiveProgress {
  /** The archive can be restored up to this entry. Null until this leader has found the end of the archive. */
  readonly index: number | null;
  /** Age of the oldest committed entry that is not archived, in milliseconds; 0 if there is none. */
  readonly lagMillis: number;
  /** The index of the newest archived snapshot. 0 if there is none, or if an object that it needs is unusable. */
  readonly snapshotIndex: number;
  /** Ranges of entries that the scribes dropped before they were archived: the newest 16 ranges of the last day. */
  readonly gaps: readonly { readonly from: number; readonly to: number }[];
  /** The errors of the archiving jobs that are failing now, or null if none is failing. */
  readonly lastError: string | null;
  /** Absent until this leader has opened the archive. */
  readonly scrub?: ScrubStats;
}

/**
 * The statistics of the service `archive`. A worker reports them if the cluster's configuration or the worker's own
 * options name an archive.
 */
export interface ArchiveStatus {
  /** The archive that the cluster's configuration in the log names, or null if there is none. */
  readonly setting: ArchiveSetting | null;
  /** The archive that this worker's options name, or null if the worker was started without `--archive`. */
  readonly wanted: ArchiveSetting | null;
  /** Why this worker, as the leader, could not make `wanted` the cluster's archive. */
  readonly refusal?: string;
  /**
   * How this worker's encryption key relates to the archive.
   * - `none`: the archive is not encrypted, and the worker has no key.
   * - `fits`: the worker has the archive's key.
   * - `missing`: the archive is encrypted, and the worker has no key or a different key.
   * - `unused`: the worker has a key, but the archive is not encrypted.
   */
  readonly key: 'none' | 'fits' | 'missing' | 'unused';
  /** Present if this worker was started with `--archive-read-only`. */
  readonly isReadOnly?: true;
  /** Present only on a leader that uploads to the archive. */
  readonly progress?: ArchiveProgress;
  /** Whether this worker's latest test of the store succeeded. Present only if `progress` is absent. */
  readonly isReachable?: boolean;
  /** The ids of data blobs that this worker recently found damaged or missing. The leader scrubs these first. */
  readonly suspects?: readonly number[];
}

export const archiveStats = (status: ServicesStatus | null | undefined): ArchiveStatus | undefined =>
  statsOf(status, 'archive');

export const FAILING_ARCHIVE: AlarmKind = {
  code: 'failing-archive',
  severity: 'warning',
  scope: 'cluster',
  costs: 'while this lasts, the archive may fall behind, lack snapshots, or keep expired history',
  remedy: 'fix what the error names',
};

export const UNLISTED_ARCHIVE: AlarmKind = {
  code: 'unlisted-archive',
  severity: 'bad',
  scope: 'cluster',
  costs: 'the archive is written, but nothing could be restored from it',
  remedy: 'fix what the error names, or move the archive with `scriptorium archive set`',
};

export const UNREACHABLE_ARCHIVE: AlarmKind = {
  code: 'unreachable-archive',
  severity: 'warning',
  costs:
    'the worker could not archive as leader and cannot read cold records, ' +
    'and the scribes move no more records to the archive',
  remedy: 'give the worker the same mount, or the same endpoint and credentials, as the leader',
};

export const LOST_HISTORY: AlarmKind = {
  code: 'lost-history',
  severity: 'warning',
  scope: 'cluster',
  costs: 'earlier moments may not be restorable any more',
  remedy:
    'find out what has emptied the store, and put back a copy of it if there is one; the alarm ends after an hour',
};

const LATE_ARCHIVE: AlarmKind = {
  code: 'late-archive',
  severity: 'warning',
  scope: 'cluster',
  costs:
    'unarchived writes are lost if all scribes are; ' +
    'scribes keep them up to a limit, beyond which the archive gets a gap',
  remedy: 'fix what the error names; if there is no error, the store or the network is too slow for the writes',
};

const ARCHIVE_GAP: AlarmKind = {
  code: 'archive-gap',
  severity: 'warning',
  scope: 'cluster',
  costs: 'no restore can end within these entries; earlier and later moments can still be restored',
  remedy: 'give the scribes more disk and a larger --max-unarchived-mib; the alarm ends after a day',
};

const DAMAGED_ARCHIVE: AlarmKind = {
  code: 'damaged-archive',
  severity: 'warning',
  scope: 'cluster',
  costs: 'moments that need these objects cannot be restored; later moments can, once a new snapshot is archived',
  remedy:
    'put the objects back from a copy of the store, or wait until their retention ends; ' +
    '`archive verify` lists them',
};

const LOST_DATA_BLOB: AlarmKind = {
  code: 'lost-data-blob',
  severity: 'bad',
  scope: 'cluster',
  costs: 'acknowledged records cannot be read, and no further snapshot is archived',
  remedy: 'bring back the store or a scribe that has the data blobs, or trim the logs whose reads fail',
};

const NO_ARCHIVE_KEY: AlarmKind = {
  code: 'no-archive-key',
  severity: 'warning',
  costs: 'while this worker leads, nothing is archived',
  remedy: 'start the node or worker with the right `archive.keyFile` or --archive-key',
};

const READ_ONLY_ARCHIVE: AlarmKind = {
  code: 'read-only-archive',
  severity: 'warning',
  costs: 'while this worker leads, nothing is archived, and the scribes keep more log',
  remedy:
    'in a copy of a cluster, run `archive off`; otherwise restart without `archive.readOnly` or --archive-read-only',
};

const OTHER_ARCHIVE: AlarmKind = {
  code: 'other-archive',
  severity: 'warning',
  costs: "the worker uses the cluster's archive setting, and ignores its own options",
  remedy: "change the worker's options, or change the cluster's archive with `archive set`",
};

const LATE_MILLIS = 10_000;

export const archiveStatus = (archive: ArchiveStatus): ServiceStatus => ({
  stats: archive,
  lines: [describeArchive(archive)],
});

/**
 * Raises or clears the alarms that follow from an archive status. If `archive` is undefined, they are cleared. A
 * read-only leader has no `progress`, so it passes its scrubbing statistics separately as `scrub`.
 */
export function updateArchiveAlarms(
  alarms: Alarms,
  archive: ArchiveStatus | undefined,
  scrub = archive?.progress?.scrub,
): void {
  checkProgress(alarms, archive?.progress);
  checkScrub(alarms, scrub);
  checkSettings(alarms, archive);
}

/** Updates the alarms for an archive that lags or has gaps. */
function checkProgress(alarms: Alarms, { lagMillis = 0, lastError, gaps }: Partial<ArchiveProgress> = {}): void {
  const late = lagMillis >= LATE_MILLIS ? `the archive lags by ${formatSpan(lagMillis)}` : null;
  alarms.update(LATE_ARCHIVE, late, { cause: lastError });
  const gap = gaps?.at(-1);
  const lacking = gap ? `the archive lacks the entries ${formatCount(gap.from)} to ${formatCount(gap.to)}` : null;
  alarms.update(ARCHIVE_GAP, lacking);
}

function checkScrub(
  alarms: Alarms,
  { damaged = 0, missing = 0, lostDataBlobs = 0, fault }: Partial<ScrubStats> = {},
): void {
  const counts = `${formatCount(damaged)} damaged, ${formatCount(missing)} missing`;
  const unrepaired = `objects of the archive cannot be repaired: ${counts}`;
  alarms.update(DAMAGED_ARCHIVE, damaged + missing > 0 ? unrepaired : null, { cause: fault });
  const lost = `neither the archive nor a scribe has a good copy of ${formatCounted(lostDataBlobs, 'data blob')}`;
  alarms.update(LOST_DATA_BLOB, lostDataBlobs > 0 ? lost : null, { cause: fault });
}

/** Updates the alarms for worker options that do not match the cluster's archive, or that would prevent archiving. */
function checkSettings(alarms: Alarms, archive: ArchiveStatus | undefined): void {
  alarms.update(NO_ARCHIVE_KEY, archive?.key === 'missing' ? 'the worker lacks the key of the archive' : null);
  const mayNotWrite = archive?.isReadOnly === true && archive.setting !== null;
  alarms.update(READ_ONLY_ARCHIVE, mayNotWrite ? 'the worker is not allowed to write to the archive' : null);
  const mismatch = archive && mismatchOf(archive);
  alarms.update(OTHER_ARCHIVE, mismatch?.message ?? null, { cause: mismatch?.detail });
}

function mismatchOf({ setting, wanted, key, refusal }: ArchiveStatus): Pick<Alarm, 'message' | 'detail'> | null {
  if (setting === null)
    return { message: 'the worker was started with an archive, but the cluster has none', detail: refusal };
  if (key === 'unused') return { message: 'the worker has a key, but the archive is not encrypted' };
  if (key === 'missing' || wanted === null) return null;
  if (wanted.url !== setting.url) return { message: 'the worker was started with another archive', detail: wanted.url };
  if (wanted.tiering && !setting.tiering)
    return { message: 'the worker was started with tiering, but the cluster has tiering turned off' };
  if (wanted.retentionDays !== setting.retentionDays)
    return { message: "the worker was started with a retention period that differs from the cluster's" };
  return null;
}

/** Returns the archive's line in the output of `status`. The line may quote error text from the store. */
export function describeArchive({ setting, wanted, refusal, isReadOnly, progress }: ArchiveStatus): string {
  if (setting === null) return `archive OFF, although a worker names ${wanted?.url}${refusal ? `: ${refusal}` : ''}`;
  const parts = [`archive ${setting.url}`];
  if (setting.keyId !== undefined) parts.push('encrypted');
  if (setting.retentionDays !== undefined) parts.push(`keeps ${formatCounted(setting.retentionDays, 'day')}`);
  if (setting.tiering) parts.push('tiering');
  if (isReadOnly) parts.push('READ-ONLY');
  if (progress === undefined) return parts.join('; ');
  const { index, lagMillis, gaps, lastError, scrub } = progress;
  if (index !== null) parts.push(`through entry ${formatCount(index)}`);
  parts.push(lagMillis === 0 ? 'up to date' : `lags by ${formatSpan(lagMillis)}`);
  for (const { from, to } of gaps) parts.push(`LACKS entries ${formatCount(from)} to ${formatCount(to)}`);
  if (scrub?.repaired) parts.push(`${formatCounted(scrub.repaired, 'object')} repaired`);
  if (scrub?.fault) parts.push(`${formatCounted(scrub.damaged + scrub.missing, 'object')} DAMAGED OR MISSING`);
  if (lastError !== null) parts.push(`FAILS: ${lastError}`);
  return parts.join('; ');
}

export function archiveMetrics(progress: ArchiveProgress | undefined): readonly ServiceMetric[] {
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
    counter(
      'scriptorium_archive_scrubbed_objects_total',
      'Objects that were read back and found good.',
      progress?.scrub?.passed ?? [],
    ),
    counter(
      'scriptorium_archive_repaired_objects_total',
      'Objects that were written again from the scribes.',
      progress?.scrub?.repaired ?? [],
    ),
    gauge(
      'scriptorium_archive_damaged_objects',
      'Damaged objects that cannot be repaired.',
      progress?.scrub?.damaged ?? [],
    ),
    gauge(
      'scriptorium_archive_missing_objects',
      'Missing objects that cannot be repaired.',
      progress?.scrub?.missing ?? [],
    ),
  ];
}
