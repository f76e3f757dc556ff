/**
 * Loads Amazon's S3 client on demand. The client is an optional peer dependency, because it is as large as everything
 * else that Scriptorium installs.
 */

import { ScriptoriumError } from '../../../base/errors.ts';
import { lazily } from '../../../base/shortage.ts';

export type { GetObjectCommandOutput, S3Client } from '@aws-sdk/client-s3';

export type Sdk = typeof import('@aws-sdk/client-s3');

export const S3_SDK = '@aws-sdk/client-s3';

const SDK_REMEDY = `run \`npm install ${S3_SDK}\` where scriptorium is installed, and start again`;

export const MISSING_SDK = `an archive at an s3:// URL needs Amazon's S3 client: ${SDK_REMEDY}`;

// Keep the `catch`: esbuild refuses to bundle an import of a missing package, unless it sees that a failure is handled.
const importSdk = lazily(() => import('@aws-sdk/client-s3').catch((error: unknown) => Promise.reject(error)));

/**
 * Imports the client. If it is not installed, rejects with an error that has the given `code`. The import is slow and
 * needs a lot of memory, so only a process that uses a bucket calls this.
 */
export async function loadSdk(code: 'BAD_OPTION' | 'STORE_FAILED'): Promise<Sdk> {
  // The client's warning about old Node.js versions is plain text, and would break up the JSON lines of a server's log.
  process.env.AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED ??= 'true';
  try {
    return await importSdk();
  } catch (cause) {
    if (!String(Object(cause).code).endsWith('MODULE_NOT_FOUND')) throw cause;
    throw new ScriptoriumError(code, MISSING_SDK, { outcome: 'not-executed', cause });
  }
}

/** Rejects with BAD_OPTION if `url` names a bucket, and the client is missing. */
export async function checkSdkFor(url: string | undefined): Promise<void> {
  if (url?.startsWith('s3://')) await loadSdk('BAD_OPTION');
}
