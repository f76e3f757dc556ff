/** Creates temporary directories for experiments and measurements. */
import { mkdtemp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { making } from './file-errors.ts';

/**
 * Creates a temporary directory in `parent`. To delete it, call `remove` on the result, or bind the result with
 * `await using`. Rejects with BAD_OPTION if `parent` does not exist, and with READ_ONLY or NO_SPACE if it cannot be
 * written to.
 */
export async function makeScratchDirectory(parent: string, name = 'scriptorium') {
  const prefix = join(parent, `${name}-`);
  const path = await making(`${prefix}…`, mkdtemp(prefix));
  // A process that was just killed may still add a file, which makes the first attempt fail with ENOTEMPTY.
  const remove = (): Promise<void> => rm(path, { recursive: true, force: true, maxRetries: 3 });
  return { path, remove, [Symbol.asyncDispose]: remove };
}

/**
 * Calls `open` with a new temporary directory in `parent`. The directory is deleted when the result is closed, or
 * immediately if `open` fails.
 */
export async function openInScratchDirectory<Opened extends { close(): Promise<void> }>(
  parent: string,
  open: (directory: string) => Promise<Opened>,
): Promise<Opened> {
  const { path, remove } = await makeScratchDirectory(parent);
  const opened = await open(path).catch((error: unknown) => remove().then(() => Promise.reject(error)));
  return { ...opened, close: () => opened.close().finally(remove) };
}
