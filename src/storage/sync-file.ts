/**
 * Makes an open file durable. Yarn's Plug'n'Play replaces Node's `FileHandle` with a class whose methods `sync` and
 * `datasync` throw "Method not implemented". Its descriptor is real, so under Plug'n'Play the descriptor is synced.
 */
import { fdatasync, fsync } from 'node:fs';
import type { FileHandle } from 'node:fs/promises';
import { promisify } from 'node:util';

const IS_PLUG_AND_PLAY = process.versions.pnp !== undefined;

/** Calls fsync on a file or a directory. */
export const syncFile = (file: FileHandle): Promise<void> =>
  IS_PLUG_AND_PLAY ? promisify(fsync)(file.fd) : file.sync();

/** Calls fdatasync, which leaves out metadata that is not needed to read the data. */
export const syncData = (file: FileHandle): Promise<void> =>
  IS_PLUG_AND_PLAY ? promisify(fdatasync)(file.fd) : file.datasync();
