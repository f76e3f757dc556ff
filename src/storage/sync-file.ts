/**
 * Makes files and directories durable. The Plug'n'Play of Yarn 4.19 replaces Node's `FileHandle` with a class whose
 * methods `sync` and `datasync` throw "Method not implemented". Its descriptor is real, so under Plug'n'Play the
 * descriptor is synced.
 */
import { fdatasync, fsync } from 'node:fs';
import { type FileHandle, open } from 'node:fs/promises';
import { promisify } from 'node:util';
import { isUnsupported } from './file-errors.ts';

const IS_PLUG_AND_PLAY = process.versions.pnp !== undefined;

/** Calls fsync on a file or a directory. */
export const syncFile = (file: FileHandle): Promise<void> =>
  IS_PLUG_AND_PLAY ? promisify(fsync)(file.fd) : file.sync();

/** Calls fdatasync, which leaves out metadata that is not needed to read the data. */
export const syncData = (file: FileHandle): Promise<void> =>
  IS_PLUG_AND_PLAY ? promisify(fdatasync)(file.fd) : file.datasync();

/** Makes the names in the directory `path` survive a crash. */
export async function syncFolder(path: string): Promise<void> {
  const folder = await open(path, 'r');
  await syncFile(folder).finally(() => folder.close());
}

/**
 * Like `syncFolder`, but does nothing if the file system cannot fsync a directory. Never use this for a scribe's
 * directory, because the scribe's durability depends on that fsync.
 */
export const syncFolderIfSupported = (path: string): Promise<void> =>
  syncFolder(path).catch((error: unknown) => (isUnsupported(error) ? undefined : Promise.reject(error)));
