/** Creates temporary directories for experiments and measurements. */
import { mkdtemp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { making } from './file-errors.ts';

/**
 * Creates a temporary directory in `parent`. Delete it with `remove`, or declare it with `await using`. Throws
 * READ_ONLY, NO_SPACE, or BAD_OPTION if `parent` does not exist.
 */
export async function makeScratchDirectory(parent: string, name = 'scriptorium') {
  const prefix = join(parent, `${name}-`);
  const path = await making(`${prefix}…`, mkdtemp(prefix));
  const remove = (): Promise<void> => rm(path, { recursive: true, force: true });
  return { path, remove, [Symbol.asyncDispose]: remove };
}

/**
 * Calls `open` with a new temporary directory in `parent`. The directory is deleted when the result is closed, or at
 * once if `open` fails.
 */
export async function openInScratchDirectory<Opened extends { close(): Promise<void> }>(
  parent: string,
  open: (directory: string) => Promise<Opened>,
): Promise<Opened> {
  const { path, remove } = await makeScratchDirectory(parent);
  const opened = await open(path).catch((error: unknown) => remove().then(() => Promise.reject(error)));
  return { ...opened, close: () => opened.close().finally(remove) };
}
