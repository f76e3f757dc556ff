/**
 * The options that say where an archive is, and up to which entry to restore it. This file imports only types from the
 * archive's code, so that a worker without an archive does not load that code.
 */

import type { Until } from '../../../ops/archive/plan/restore.ts';
import type { ArchiveOptions } from '../../../ops/archive/service/open.ts';
import { MAX_RETENTION_DAYS } from '../../../wire/configuration.ts';
import {
  clusterIdentifiers,
  filePath,
  integer,
  list,
  type Option,
  refuse,
  type Settings,
  text,
  toggle,
  url,
} from '../../options/options.ts';

export const archiveOptions = {
  archive: url({
    description: 'Archive the log to s3://BUCKET/PREFIX or a shared folder; to change this later, run `archive set`.',
  }),
  archiveKey: filePath({ description: 'File with the key that encrypts the archive.' }),
  archiveDays: integer({
    description: 'How far back the archive must stay restorable; by default nothing is deleted.',
    minimum: 1,
    maximum: MAX_RETENTION_DAYS,
    unit: 'days',
  }),
  archiveTiering: text({ placeholder: 'on|off', rule: 'on or off', test: (value) => ['on', 'off'].includes(value) })({
    description: 'Let scribes that are short of space drop old records that the archive has; off by default.',
  }),
};

export const archiveReadOnly = toggle({
  description: "Never write to the archive. Use this for a cluster that runs on a copy of another cluster's disks.",
});

/** Converts the parsed options to the form that the archive's code takes. */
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
  description:
    'Let a new cluster start empty, even though its archive holds the history of the clusters with these ids.',
});

/** Declares an option that names an archive to read from. */
export const archiveSource = text({
  placeholder: 'source',
  rule: 's3://BUCKET/PREFIX or the path of a folder',
  test: (value) => value !== '',
});

export const archiveKey = filePath({ description: 'File with the key that the archive is encrypted with.' });

/**
 * A date and time with its time zone. The zone is required, because hosts differ in their local zones, and a wrong
 * guess would make the restore end hours too early or too late.
 */
const TIME = /^(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?) ?(Z|[+-]\d\d:?\d\d)$/i;
const RULE = 'the index of an entry, or a time with its zone like 2026-03-01T14:05:00Z or 2026-03-01T15:05:00+01:00';

export const withoutShard = list({
  placeholder: 'name',
  rule: 'the name of a machine or of one of its shards, like billing or seats/3',
  test: (value) => /^[A-Za-z][\w-]*(\/\d+)?$/.test(value),
})({ description: 'Give up the data of this shard or machine, which then begins empty; repeat for each.' });

/** The option `--until`: the point at which a restore or a replay ends, as the index of an entry or as a time. */
export const until: Option<Until | undefined> = {
  kind: 'single',
  placeholder: 'time|index',
  description: 'The last entry to take from the archive: its index, or a time with its zone; by default the newest.',
  defaultValue: undefined,
  parse(given) {
    // TOML parses an unquoted time into a Date, possibly in the local zone. Such a value is refused.
    const text = given instanceof Date ? '' : String(given);
    if (/^[1-9]\d*$/.test(text) && Number.isSafeInteger(Number(text))) return { index: Number(text) };
    const [, day, time, zone] = TIME.exec(text.toUpperCase()) ?? [];
    const millis = Date.parse(`${day}T${time}${zone}`);
    // `Date.parse` accepts 30 February as a day in March, so check that the day survives a round trip.
    if (Number.isNaN(millis) || !new Date(`${day}T00:00Z`).toISOString().startsWith(day!)) return refuse(given, RULE);
    return { millis };
  },
};

export const hold = toggle({
  description: 'Pause the expiry of restored named logs, and the timers of a typed machine, until `release` is run.',
});
