/** Helpers for all code that reads an archive: classifying errors, reading ahead, and checking bundles. */

import { isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import type { MachineCode } from '../../core/types.ts';
import { versionOf } from '../../node/machine/code.ts';
import { decodeBundle, type StoredBundle } from '../../node/machine/programs/stored-bundle.ts';

/** The number of concurrent reads. An archive has many small objects, so serial reads would be bound by latency. */
const READ_AHEAD = 6;

/** Awaits a read. If the read fails with a fault (see `isFault`), resolves with that error instead of rejecting. */
export const orFault = <T>(reading: Promise<T>): Promise<T | ScriptoriumError> =>
  reading.catch((error: unknown) => (isFault(error) ? error : Promise.reject(error)));

/**
 * Returns whether an error is a fault: a problem of one object, as opposed to a failure of the whole store. The object
 * is damaged, is missing, or was written with another encryption key or format.
 */
export const isFault = (error: unknown): error is ScriptoriumError =>
  isScriptoriumError(error) && ['CORRUPT', 'RANGE_GONE', 'WRONG_KEY', 'UNSUPPORTED_FORMAT'].includes(error.code);

/** Yields each item together with the result of `read`, in order. The next few items are read in the background. */
export async function* readAhead<Item, T>(
  items: readonly Item[],
  read: (item: Item) => Promise<T>,
): AsyncGenerator<[Item, T], void> {
  const coming: Promise<T>[] = [];
  let next = 0;
  for (const item of items) {
    while (next < items.length && coming.length < READ_AHEAD) {
      const reading = read(items[next++]!);
      reading.catch(() => {}); // The error is thrown below, when the read is awaited.
      coming.push(reading);
    }
    yield [item, await coming.shift()!];
  }
}

/** Returns whether `code` is stored as a bundle. The state machines that are built into Scriptorium have no bundle. */
export const hasBundle = (code: MachineCode | null | undefined): code is MachineCode =>
  code != null && versionOf(code) === null;

/** Reads a bundle from the archive. Rejects with CORRUPT if its code does not have the given hash. */
export async function checkedBundle(
  archive: { getBundle(hash: string, signal?: AbortSignal): Promise<StoredBundle> },
  hash: string,
  signal?: AbortSignal,
): Promise<StoredBundle> {
  const bundle = await archive.getBundle(hash, signal);
  if (decodeBundle(bundle, hash) !== null) return bundle;
  throw new ScriptoriumError('CORRUPT', `the bundle ${hash} in the archive is damaged: it does not match its hash`);
}
