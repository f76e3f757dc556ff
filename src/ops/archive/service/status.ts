/** What a worker reports of the archive. */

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

/** What this leader has found by reading the archive back. */
export interface ScrubStats {
  /** How often it has read an object whole and found it good. */
  readonly passed: number;
  /** How often it has written an object again. */
  readonly repaired: number;
  /** Objects that are damaged, and that it cannot repair. */
  readonly damaged: number;
  /** Objects that are gone, and that it cannot repair. A hole in the log counts as one. */
  readonly missing: number;
  /** The damaged or missing data blobs that are in use, and of which no scribe has a whole copy either. */
  readonly lostDataBlobs: number;
  /** What is wrong with one of them; null if there is none. */
  readonly fault: string | null;
}

/** How far the leader has come with the archive. */
export interface ArchiveProgress {
  /** The archive can be restored up to this entry; null until this leader has found that out. */
  readonly index: number | null;
  /** Age of the oldest committed entry that is not archived, in milliseconds; 0 if there is none. */
  readonly lagMillis: number;
  /** The last entry that the newest snapshot in the archive covers; 0 without one, or while it is known to lack something. */
  readonly snapshotIndex: number;
  /** Entries that were dropped before they were archived, and that no restore can end at. The last 16 of the last day. */
  readonly gaps: readonly { readonly from: number; readonly to: number }[];
  /** What keeps failing; null if nothing does. */
  readonly lastError: string | null;
  /** Absent until this leader has opened the archive. */
  readonly scrub?: ScrubStats;
}

/** The statistics of the service `archive`, which runs if the log names an archive or the worker was started with one. */
export interface ArchiveStatus {
  /** What the log says; null if it names no archive. */
  readonly setting: ArchiveSetting | null;
  /** What this worker was started with; null without `--archive`. */
  readonly wanted: ArchiveSetting | null;
  /** Why this worker, as the leader, could not write that into the log. */
  readonly refusal?: string;
  /** `missing`: the archive is encrypted, and this worker has no key or another one. `unused`: it has a key, and the archive none. */
  readonly key: 'none' | 'fits' | 'missing' | 'unused';
  /** Present if this worker was started so that it never writes to the archive. */
  readonly isReadOnly?: true;
  /** Only at the leader. */
  readonly progress?: ArchiveProgress;
  /** Only at the other workers: whether the last try of the store has succeeded. */
  readonly isReachable?: boolean;
  /** The ids of data blobs that reads at this worker have lately found damaged or missing. The leader scrubs them first. */
  readonly suspects?: readonly number[];
}

export const archiveStats = (status: ServicesStatus | null | undefined): ArchiveStatus | undefined =>
  statsOf(status, 'archive');

export const FAILING_ARCHIVE: AlarmKind = {
  code: 'failing-archive',
  severity: 'warning',
  scope: 'cluster',
  costs: 'if it stays, the archive falls behind, or lacks snapshots, or is not pruned',
  remedy: 'fix what the error names',
};

export const UNREACHABLE_ARCHIVE: AlarmKind = {
  code: 'unreachable-archive',
  severity: 'warning',
  costs: 'it could not archive if it led, it cannot read cold records, and no more records leave the scribes',
  remedy: 'give it the mount, or the endpoint and credentials, that the leader has',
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
  costs: 'so much is lost with the site; scribes keep it up to a bound, beyond which the archive gets a gap',
  remedy: 'fix what the error names; without one, the store or the way to it is too slow for the writes',
};

const ARCHIVE_GAP: AlarmKind = {
  code: 'archive-gap',
  severity: 'warning',
  scope: 'cluster',
  costs: 'no restore can end within these entries; those before and after them can be had',
  remedy: 'give the scribes more disk and a larger --max-unarchived-mib; the alarm ends after a day',
};

const DAMAGED_ARCHIVE: AlarmKind = {
  code: 'damaged-archive',
  severity: 'warning',
  scope: 'cluster',
  costs: 'the moments that need them cannot be restored; later ones can, once a new snapshot is archived',
  remedy: 'put them back from a copy of the store, or let --archive-days pass them; `archive verify` names all',
};

const LOST_DATA_BLOB: AlarmKind = {
  code: 'lost-data-blob',
  severity: 'bad',
  scope: 'cluster',
  costs: 'acknowledged records cannot be read, and no further snapshot is archived',
  remedy: 'bring back the store or a scribe that has them, or trim the logs whose reads fail',
};

const NO_ARCHIVE_KEY: AlarmKind = {
  code: 'no-archive-key',
  severity: 'warning',
  costs: 'while it leads, nothing is archived',
  remedy: 'start it with the right --archive-key',
};

const READ_ONLY_ARCHIVE: AlarmKind = {
  code: 'read-only-archive',
  severity: 'warning',
  costs: 'while it leads, nothing is archived, and the scribes keep more log',
  remedy: 'in a copy of a cluster, run `archive off`; else start it without --archive-read-only',
};

const OTHER_ARCHIVE: AlarmKind = {
  code: 'other-archive',
  severity: 'warning',
  costs: 'it follows the log, and not its own options',
  remedy: 'change its options, or the archive with `archive set`',
};

const LATE_MILLIS = 10_000;

export const archiveStatus = (archive: ArchiveStatus): ServiceStatus => ({
  stats: archive,
  lines: [describeArchive(archive)],
});

/**
 * Without `archive`, all these alarms are cleared. `scrub`: what a leader has found that only reads the archive, and so has
 * no progress.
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

/** Whether the archive keeps up, and is whole. */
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
  const unrepaired = `objects of the archive cannot be repaired: ${formatCount(damaged)} damaged, ${formatCount(missing)} missing`;
  alarms.update(DAMAGED_ARCHIVE, damaged + missing > 0 ? unrepaired : null, { cause: fault });
  const lost = `neither the archive nor a scribe has a good copy of ${formatCounted(lostDataBlobs, 'data blob')}`;
  alarms.update(LOST_DATA_BLOB, lostDataBlobs > 0 ? lost : null, { cause: fault });
}

/** Whether the archive would go on as this worker's options say, if it led. */
function checkSettings(alarms: Alarms, archive: ArchiveStatus | undefined): void {
  alarms.update(NO_ARCHIVE_KEY, archive?.key === 'missing' ? 'it lacks the key of the archive' : null);
  const mayNotWrite = archive?.isReadOnly === true && archive.setting !== null;
  alarms.update(READ_ONLY_ARCHIVE, mayNotWrite ? 'it may not write to the archive' : null);
  const mismatch = archive && mismatchOf(archive);
  alarms.update(OTHER_ARCHIVE, mismatch?.message ?? null, { cause: mismatch?.detail });
}

function mismatchOf({ setting, wanted, key, refusal }: ArchiveStatus): Pick<Alarm, 'message' | 'detail'> | null {
  if (setting === null) return { message: 'it was started with an archive, but the cluster has none', detail: refusal };
  if (key === 'unused') return { message: 'it has a key, but the archive is not encrypted' };
  if (key === 'missing' || wanted === null) return null;
  if (wanted.url !== setting.url) return { message: 'it was started with another archive', detail: wanted.url };
  if (wanted.tiering && !setting.tiering) return { message: 'it was started with tiering, which is off' };
  if (wanted.retentionDays !== setting.retentionDays) return { message: 'it was started with other days of retention' };
  return null;
}

/** The line in `status`. It quotes errors of the store. */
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
