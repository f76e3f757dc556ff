/**
 * Validates the URL of an archive and opens its store: an S3 bucket or a folder. The URL appears in the log, in
 * statuses and in messages, so it must never contain a secret.
 */
import { resolve } from 'node:path';
import { ScriptoriumError } from '../../../base/errors.ts';
import { FolderStore } from './folder.ts';
import { S3Store } from './s3.ts';
import type { Store, StoreOptions } from './store.ts';

const S3_URL = /^s3:\/\/[a-z0-9][a-z0-9._-]{1,62}(\/(?!\.\.?(\/|$))[\w!.*'()=+-]+)*$/;

/**
 * Returns the normalized URL: `s3://BUCKET[/PREFIX]` or the absolute path of a folder, without a trailing slash. Throws
 * BAD_OPTION for anything else. The message does not quote the URL, which might contain a secret.
 */
export function checkStoreUrl(url: string): string {
  if (url === '' || /\p{Cc}/u.test(url)) throw refused('must not be empty or contain control characters');
  if (!/^[a-z][a-z0-9+.-]*:/i.test(url)) return resolve(url);
  if (/^file:\/\/\/[^%?#]*$/.test(url)) return resolve(url.slice('file://'.length));
  if (/[@?#]/.test(url))
    throw refused('must not contain credentials or parameters; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY');
  const trimmed = url.replace(/\/$/, '');
  if (S3_URL.test(trimmed)) return trimmed;
  throw refused("must be s3://BUCKET/PREFIX or a folder; to use a server other than Amazon's, set AWS_ENDPOINT_URL");
}

/** Opens a store without any I/O. Throws BAD_OPTION unless `url` names a bucket or a folder. */
export function openStore(url: string, options: StoreOptions = {}): Store {
  const checked = checkStoreUrl(url);
  return checked.startsWith('s3://') ? new S3Store(checked, options) : new FolderStore(checked, options);
}

const refused = (why: string): ScriptoriumError => new ScriptoriumError('BAD_OPTION', `the archive's URL ${why}`);
