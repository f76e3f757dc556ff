/** The options that say where an archive is, and how far to read it. Every worker loads them, so they load nothing of the archive. */

import type { Until } from '../../../ops/archive/plan/restore.ts';
import type { ArchiveOptions } from '../../../ops/archive/service/open.ts';
import { MAX_RETENTION_DAYS } from '../../../wire/configuration.ts';
import {
  clusterIdentifiers,
  filePath,
  integer,
  type Option,
  refuse,
  type Settings,
  text,
  toggle,
  url,
} from '../../options/options.ts';

export const archiveOptions = {
  archive: url({
    description: 'Archive the log to s3://BUCKET/PREFIX or a shared folder; later, `archive set` changes it.',
  }),
  archiveKey: filePath({ description: 'File with the key that encrypts the archive.' }),
  archiveDays: integer({
    description: 'So far back the archive must stay restorable; without it nothing is deleted.',
    minimum: 1,
    maximum: MAX_RETENTION_DAYS,
    unit: 'days',
  }),
  archiveTiering: text({ placeholder: 'on|off', rule: 'on or off', test: (value) => ['on', 'off'].includes(value) })({
    description: 'Let scribes that are short of space leave old records to the archive alone; off at first.',
  }),
};

export const archiveReadOnly = toggle({
  description: "Never write to the archive: for a cluster that runs on a copy of another's disks.",
});

export const archiveIn = ({
  archive,
  archiveKey,
  archiveDays,
  archiveTiering,
}: Settings<typeof archiveOptions>): ArchiveOptions => ({
  url: archive,
  keyFile: archiveKey,
  retentionDays: archiveDays,
  tiering: archiveTiering === undefined ? undefined : archiveTiering === 'on',
});

export const startEmptyBeside = clusterIdentifiers({
  description: 'Let a cluster that forms itself begin empty, although its archive has the histories of these clusters.',
});

/** The archive that a command reads. */
export const archiveSource = text({
  placeholder: 'source',
  rule: 's3://BUCKET/PREFIX or the path of a folder',
  test: (value) => value !== '',
});

export const archiveKey = filePath({ description: 'File with the key that the archive is encrypted with.' });

/** A time without a zone is refused: hosts differ in theirs, and hours of writes would be lost or kept by mistake. */
const TIME = /^(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?) ?(Z|[+-]\d\d:?\d\d)$/i;
const RULE = 'the index of an entry, or a time with its zone like 2026-03-01T14:05:00Z or 2026-03-01T15:05:00+01:00';

/** A moment in an archive, as the index of an entry or as a time. */
export const until: Option<Until | undefined> = {
  kind: 'single',
  placeholder: 'time|index',
  description: 'The last entry to take from the archive: its index, or a time with its zone; without it the newest.',
  defaultValue: undefined,
  parse(given) {
    const text = given instanceof Date ? '' : String(given);
    if (/^[1-9]\d*$/.test(text) && Number.isSafeInteger(Number(text))) return { index: Number(text) };
    const [, day, time, zone] = TIME.exec(text.toUpperCase()) ?? [];
    const millis = Date.parse(`${day}T${time}${zone}`);
    // The parser takes 30 February for a day in March.
    if (Number.isNaN(millis) || !new Date(`${day}T00:00Z`).toISOString().startsWith(day!)) return refuse(given, RULE);
    return { millis };
  },
};

export const hold = toggle({
  description: 'Hold the expiry of restored named logs, and the timers of a typed machine, until `release`.',
});
