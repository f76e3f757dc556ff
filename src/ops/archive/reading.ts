/** What all readers of an archive share: which errors are an object's fault, what an entry needs, and reading ahead. */

import { isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import type { MachineCode } from '../../core/types.ts';
import { versionOf } from '../../node/machine/code.ts';
import { decodeBundle, type StoredBundle } from '../../node/machine/programs/stored-bundle.ts';
import type { Archive } from './archive.ts';

/** An archive has a segment for each second, so the time of a request would otherwise decide how long reading takes. */
const READ_AHEAD = 6;

/** Resolves with the error if an object is damaged, missing or not for this key. Rejects if the store itself fails. */
export const orFault = <T>(reading: Promise<T>): Promise<T | ScriptoriumError> =>
  reading.catch((error: unknown) => (isFault(error) ? error : Promise.reject(error)));

export const isFault = (error: unknown): error is ScriptoriumError =>
  isScriptoriumError(error) && ['CORRUPT', 'RANGE_GONE', 'WRONG_KEY', 'UNSUPPORTED_FORMAT'].includes(error.code);

/** Yields each item with what `read` makes of it, in order, while the next few are being read. */
export async function* readAhead<Item, T>(
  items: readonly Item[],
  read: (item: Item) => Promise<T>,
): AsyncGenerator<[Item, T], void> {
  const coming: Promise<T>[] = [];
  let next = 0;
  for (const item of items) {
    while (next < items.length && coming.length < READ_AHEAD) {
      const reading = read(items[next++]!);
      reading.catch(() => {}); // reported when it is awaited
      coming.push(reading);
    }
    yield [item, await coming.shift()!];
  }
}

/** The state machines of this package have no bundle. */
export const hasBundle = (code: MachineCode | null | undefined): code is MachineCode =>
  code != null && versionOf(code) === null;

export async function checkedBundle(archive: Archive, hash: string, signal?: AbortSignal): Promise<StoredBundle> {
  const bundle = await archive.getBundle(hash, signal);
  if (decodeBundle(bundle, hash) !== null) return bundle;
  throw new ScriptoriumError('CORRUPT', `the bundle ${hash} in the archive is damaged: it holds other code`);
}
