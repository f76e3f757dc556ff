/** The archive that the log names, as this worker can use it. Without the right key it must never be opened. */

import { ScriptoriumError } from '../../../base/errors.ts';
import type { ArchiveSetting } from '../../../core/types.ts';
import { MAX_URL_BYTES } from '../../../wire/configuration.ts';
import { Archive, type Guard } from '../archive.ts';
import type { ArchiveKey } from '../format/key.ts';
import { readKeyFile } from '../key-file.ts';
import { checkStoreUrl, openStore } from '../store/open.ts';
import { checkSdkFor } from '../store/s3-sdk.ts';
import type { ArchiveStatus } from './status.ts';

/** The option `archive` of a worker. */
export interface ArchiveOptions {
  /**
   * `s3://BUCKET/PREFIX`, or a folder that all workers share. The leader writes it into the log if the cluster has never had an
   * archive. From then on the log decides, and `scriptorium archive set` changes it. A bucket needs the package `@aws-sdk/client-s3`.
   * @defaultValue what the log says
   */
  readonly url?: string | undefined;
  /**
   * File with the key that encrypts the archive: 64 hex digits.
   * @defaultValue none: no encryption
   */
  readonly keyFile?: string | undefined;
  /**
   * So many days back must stay restorable, 1 to 65,535; what is older is deleted. It goes into the log with `url`.
   * @defaultValue nothing is ever deleted
   */
  readonly retentionDays?: number | undefined;
  /**
   * Lets a scribe that is short of space delete old records of named logs that the archive has, which may then have their only
   * copy. It goes into the log with `url`.
   * @defaultValue false: the archive is only a backup
   */
  readonly tiering?: boolean | undefined;
  /**
   * For the workers of a cluster that is started from a copy of another's disks: this worker reads old records from the archive,
   * but never writes to it or deletes from it.
   * @defaultValue false
   */
  readonly readOnly?: boolean | undefined;
}

/** What a worker was started with. */
export interface OwnArchive {
  readonly wanted: ArchiveSetting | null;
  readonly key: ArchiveKey | null;
  readonly isReadOnly: boolean;
}

/** Rejects with BAD_OPTION. */
export async function readArchiveOptions({
  url,
  keyFile,
  retentionDays,
  tiering,
  readOnly: isReadOnly = false,
}: ArchiveOptions = {}): Promise<OwnArchive> {
  if (url === undefined && retentionDays !== undefined)
    throw new ScriptoriumError('BAD_OPTION', "the archive's days of retention need its URL");
  if (url === undefined && tiering) throw new ScriptoriumError('BAD_OPTION', "tiering needs the archive's URL");
  const key = keyFile === undefined ? null : await readKeyFile(keyFile);
  if (url === undefined) return { wanted: null, key, isReadOnly };
  const checked = checkStoreUrl(url);
  if (Buffer.byteLength(checked) > MAX_URL_BYTES)
    throw new ScriptoriumError('BAD_OPTION', `the archive's URL has more than ${MAX_URL_BYTES} bytes`);
  await checkSdkFor(checked);
  const wanted = {
    url: checked,
    ...(key && { keyId: key.id }),
    ...(retentionDays && { retentionDays }),
    ...(tiering && { tiering }),
  };
  return { wanted, key, isReadOnly };
}

export function keyState({ keyId }: ArchiveSetting, { key }: OwnArchive): ArchiveStatus['key'] {
  if (keyId === undefined) return key === null ? 'none' : 'unused';
  return keyId === key?.id ? 'fits' : 'missing';
}

const forbid: Guard = () =>
  Promise.reject(new ScriptoriumError('FORBIDDEN', 'this worker was started with --archive-read-only'));

/** Does no I/O. The caller closes it. Throws WRONG_KEY if the archive is encrypted with a key that this worker lacks. */
export function openArchive(
  setting: ArchiveSetting,
  clusterId: string,
  ownArchive: OwnArchive,
  guard?: Guard,
): Archive {
  const state = keyState(setting, ownArchive);
  if (state !== 'missing')
    return new Archive(
      openStore(setting.url),
      clusterId,
      state === 'fits' ? ownArchive.key : null,
      ownArchive.isReadOnly ? forbid : guard,
    );
  const message = `the archive is encrypted with the key ${setting.keyId}; start this worker with it (--archive-key)`;
  throw new ScriptoriumError('WRONG_KEY', message);
}
