/** The options that say where a cluster's archive is. */
import { type ArchiveOptions, MAX_RETENTION_DAYS } from '../../ops/archive/service/open.ts';
import { filePath, integer, type Settings, url } from './options.ts';

export const archiveOptions = {
  archive: url({
    description: 'Archive the log to s3://BUCKET/PREFIX or a shared folder; later, `archive set` changes it.',
    defaultValue: undefined,
  }),
  archiveKey: filePath({ description: 'File with the key that encrypts the archive.', defaultValue: undefined }),
  archiveDays: integer({
    description: 'So far back the archive must stay restorable; without it nothing is deleted.',
    defaultValue: undefined,
    minimum: 1,
    maximum: MAX_RETENTION_DAYS,
    unit: 'days',
  }),
};

export const archiveIn = ({ archive, archiveKey, archiveDays }: Settings<typeof archiveOptions>): ArchiveOptions => ({
  url: archive,
  keyFile: archiveKey,
  retentionDays: archiveDays,
});
