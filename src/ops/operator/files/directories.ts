/**
 * Creates, replaces and removes files and directories in a crash-safe way. New content is written and synced under a
 * temporary name, and then renamed, so a crash never leaves a partly written file under the final name.
 */

import { existsSync, mkdirSync } from 'node:fs';
import { chmod, chown, link, mkdir, open, readdir, rename, rm, stat, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { isScriptoriumError } from '../../../base/errors.ts';
import { BLOBS_FOLDER } from '../../../storage/blobs/folder.ts';
import { cannotMake, codeOf, isUnsupported } from '../../../storage/file-errors.ts';
import { syncFile, syncFolder, syncFolderIfSupported } from '../../../storage/sync-file.ts';

type Content = string | AsyncIterable<Uint8Array>;

/** Creates a directory unless it exists. Its parent must exist. */
export function makeDirectory(path: string): void {
  try {
    mkdirSync(path);
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code === 'EEXIST') return;
    throw cannotMake(path, cause);
  }
}

/** The folder in a scribe's directory for the files that must exist while the directory has no journal. */
export const BOOTSTRAP_FOLDER = 'bootstrap';

/**
 * Makes a scribe's directory blank again by removing the journal's files and the blobs. It keeps the folders that a
 * blank directory may contain. The directory itself stays too, because it may be a mount point.
 */
export async function emptyDirectory(path: string): Promise<void> {
  for (const name of await readdir(path))
    if (!['lost+found', 'tls', BOOTSTRAP_FOLDER].includes(name))
      await rm(join(path, name), { recursive: name === BLOBS_FOLDER });
}

/** The permissions of a file that holds a secret. */
export const OWNER_ONLY = 0o600;

interface NewFile {
  readonly content: string;
  /** The file's permissions. By default they follow from the umask. */
  readonly mode?: number;
}

/**
 * Atomically creates a directory with the files that `make` returns. If the directory exists and is not empty, it
 * rejects with NOT_EMPTY without calling `make`.
 */
export async function createDirectory(
  path: string,
  make: () => Promise<Readonly<Record<string, NewFile>>>,
): Promise<void> {
  const temporary = `${path}.${process.pid}.new`;
  try {
    if (existsSync(path) && (await readdir(path)).length > 0) throw Object.assign(new Error(), { code: 'EEXIST' });
    const files = Object.entries(await make());
    await mkdir(temporary);
    for (const [name, { content, mode }] of files) await writeSynced(join(temporary, name), content, mode);
    await syncFolder(temporary);
    await rename(temporary, path);
    await syncFolder(dirname(path));
  } catch (cause) {
    await rm(temporary, { recursive: true, force: true });
    throw isScriptoriumError(cause) ? cause : cannotMake(path, cause);
  }
}

/**
 * Creates a file. Rejects with NOT_EMPTY if the file exists. After any other error, including one thrown while
 * iterating `content`, no file is left behind.
 */
export async function createFile(path: string, content: Content): Promise<void> {
  // Fail early, because producing `content` may be expensive. `linkOrRename` checks again.
  if (existsSync(path)) throw cannotMake(path, { code: 'EEXIST' });
  await writeWhole(path, content, async (temporary) => {
    await linkOrRename(temporary, path);
    try {
      await rm(temporary, { force: true });
      await syncFolderIfSupported(dirname(path));
    } catch (cause) {
      await rm(path, { force: true }); // safe to delete: this call has just created the file
      throw cause;
    }
  });
}

/**
 * Gives a file its final name, and fails if that name is taken. Only a hard link does both atomically. On a file system
 * without hard links, where Linux reports EPERM, this falls back to a check and a rename.
 */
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
 * Atomically replaces or creates a file. A replaced file keeps its permissions, and also its owner if this process may
 * set it. A new file gets the permissions `mode`.
 */
export async function replaceFile(path: string, text: string, mode?: number): Promise<void> {
  const before = await stat(path).catch(() => null);
  await writeWhole(
    path,
    text,
    async (temporary) => {
      if (before !== null) {
        await chown(temporary, before.uid, before.gid).catch(() => {});
        await chmod(temporary, before.mode & 0o777);
      }
      await rename(temporary, path);
      await syncFolder(dirname(path));
    },
    before === null ? mode : before.mode & 0o777,
  );
}

/** Removes a file if it exists, and syncs its directory so that a crash cannot undo the removal. */
export async function removeFile(path: string): Promise<void> {
  await rm(path, { force: true });
  await syncFolder(dirname(path));
}

/** Writes and syncs a temporary file next to `path`, and calls `publish` to give that file its final name. */
async function writeWhole(
  path: string,
  content: Content,
  publish: (temporary: string) => Promise<void>,
  mode?: number,
): Promise<void> {
  const temporary = `${path}.${process.pid}.new`;
  try {
    await writeSynced(temporary, content, mode);
    await publish(temporary);
  } catch (cause) {
    await rm(temporary, { force: true });
    throw isScriptoriumError(cause) ? cause : cannotMake(path, cause);
  }
}

async function writeSynced(path: string, content: Content, mode?: number): Promise<void> {
  const file = await open(path, 'w', mode);
  try {
    await writeFile(file, content);
    await syncFile(file);
  } finally {
    await file.close();
  }
}
