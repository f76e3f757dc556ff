/** Creates directories and files. A crash never leaves a partly written file under the final name. */

import { existsSync, mkdirSync } from 'node:fs';
import { chmod, chown, link, mkdir, open, readdir, rename, rm, stat, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { isScriptoriumError } from '../../../base/errors.ts';
import { BLOBS_FOLDER } from '../../../storage/blobs/folder.ts';
import { syncFolder, syncFolderIfSupported } from '../../../storage/blobs/new-file.ts';
import { cannotMake, codeOf, isUnsupported } from '../../../storage/file-errors.ts';

type Content = string | AsyncIterable<Uint8Array>;

export function makeDirectory(path: string): void {
  try {
    mkdirSync(path);
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code === 'EEXIST') return;
    throw cannotMake(path, cause);
  }
}

/** Removes the files of a journal, and its data blobs. What may be in a blank directory stays, and so does the directory, a possible mount point. */
export async function emptyDirectory(path: string): Promise<void> {
  for (const name of await readdir(path))
    if (name !== 'lost+found' && name !== 'tls') await rm(join(path, name), { recursive: name === BLOBS_FOLDER });
}

/** The permissions of a file that holds a secret. */
export const OWNER_ONLY = 0o600;

interface NewFile {
  readonly content: string;
  /** Permissions; without them the usual ones. */
  readonly mode?: number;
}

/**
 * Creates a directory with the files that `make` returns. Rejects with NOT_EMPTY, before it calls `make`, if there is one
 * that holds anything.
 */
export async function createDirectory(
  path: string,
  make: () => Promise<Readonly<Record<string, NewFile>>>,
): Promise<void> {
  const beside = `${path}.${process.pid}.new`;
  try {
    if (existsSync(path) && (await readdir(path)).length > 0) throw Object.assign(new Error(), { code: 'EEXIST' });
    const files = Object.entries(await make());
    await mkdir(beside);
    for (const [name, { content, mode }] of files) await writeSynced(join(beside, name), content, mode);
    await syncFolder(beside);
    await rename(beside, path);
    await syncFolder(dirname(path));
  } catch (cause) {
    await rm(beside, { recursive: true, force: true });
    throw isScriptoriumError(cause) ? cause : cannotMake(path, cause);
  }
}

/**
 * Create a file. Rejects with NOT_EMPTY if the file exists. After any other error, including the ScriptoriumErrors of
 * `content`, no file is left behind.
 */
export async function createFile(path: string, content: Content): Promise<void> {
  if (existsSync(path)) throw cannotMake(path, { code: 'EEXIST' }); // before `content` is asked for much
  await writeWhole(path, content, async (beside) => {
    await linkOrRename(beside, path);
    try {
      await rm(beside, { force: true });
      await syncFolderIfSupported(dirname(path));
    } catch (cause) {
      await rm(path, { force: true }); // safe to delete: this call has just created the file
      throw cause;
    }
  });
}

/** Only a hard link refuses a name that is taken in the same step. Linux says EPERM where there are none. */
async function linkOrRename(from: string, to: string): Promise<void> {
  try {
    await link(from, to);
  } catch (error) {
    if (codeOf(error) !== 'EPERM' && !isUnsupported(error)) throw error;
    if (existsSync(to)) throw cannotMake(to, { code: 'EEXIST' });
    await rename(from, to);
  }
}

/**
 * Replaces or creates a file. One that is replaced keeps its permissions, and its owner if this process may set it. A new
 * one gets the permissions `mode`.
 */
export async function replaceFile(path: string, text: string, mode?: number): Promise<void> {
  const before = await stat(path).catch(() => null);
  await writeWhole(
    path,
    text,
    async (beside) => {
      if (before !== null) {
        await chown(beside, before.uid, before.gid).catch(() => {});
        await chmod(beside, before.mode & 0o777);
      }
      await rename(beside, path);
      await syncFolder(dirname(path));
    },
    before === null ? mode : before.mode & 0o777,
  );
}

/** Removes a file if it is there, so that no crash brings it back. */
export async function removeFile(path: string): Promise<void> {
  await rm(path, { force: true });
  await syncFolder(dirname(path));
}

async function writeWhole(
  path: string,
  content: Content,
  publish: (beside: string) => Promise<void>,
  mode?: number,
): Promise<void> {
  const beside = `${path}.${process.pid}.new`;
  try {
    await writeSynced(beside, content, mode);
    await publish(beside);
  } catch (cause) {
    await rm(beside, { force: true });
    throw isScriptoriumError(cause) ? cause : cannotMake(path, cause);
  }
}

async function writeSynced(path: string, content: Content, mode?: number): Promise<void> {
  const file = await open(path, 'w', mode);
  try {
    await writeFile(file, content);
    await file.sync();
  } finally {
    await file.close();
  }
}
