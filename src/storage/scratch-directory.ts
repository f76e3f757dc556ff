/** Creates temporary directories for experiments and measurements. */
import { mkdtemp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { making } from './file-errors.ts';

/** Creates a directory, which `await using` or `remove` removes. Errors: READ_ONLY, NO_SPACE, BAD_OPTION (`parent` is missing). */
export async function makeScratchDirectory(parent: string, name = 'scriptorium') {
  const prefix = join(parent, `${name}-`);
  const path = await making(`${prefix}…`, mkdtemp(prefix));
  const remove = (): Promise<void> => rm(path, { recursive: true, force: true });
  return { path, remove, [Symbol.asyncDispose]: remove };
}

/** Calls `open` with a new directory below `parent`. It is removed if that fails, or else when the result is closed. */
export async function openInScratchDirectory<Opened extends { close(): Promise<void> }>(
  parent: string,
  open: (directory: string) => Promise<Opened>,
): Promise<Opened> {
  const { path, remove } = await makeScratchDirectory(parent);
  const opened = await open(path).catch((error: unknown) => remove().then(() => Promise.reject(error)));
  return { ...opened, close: () => opened.close().finally(remove) };
}
