/**
 * Writes and checks the marker file which says that a repair has cut off the damaged end of a scribe's log. That scribe
 * may have forgotten entries that it acknowledged or votes that it cast, so it must never vote again (R26).
 */
import { existsSync } from 'node:fs';
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { isScriptoriumError, ScriptoriumError } from '../base/errors.ts';
import { cannotMake } from './file-errors.ts';
import { syncFolder } from './sync-file.ts';

const markIn = (directory: string): string => join(directory, 'log-was-cut');

export const wasCut = (directory: string): boolean => existsSync(markIn(directory));

/**
 * Writes the marker durably, and then runs `cut`. If `cut` fails with LOCKED, because another process has the directory
 * open, then nothing was cut. In that case the marker is removed again, unless it existed before this call.
 */
export async function withCutMark<T>(directory: string, cut: () => Promise<T>): Promise<T> {
  const path = markIn(directory);
  const isNew = !wasCut(directory);
  try {
    await writeFile(path, '');
    await syncFolder(directory);
  } catch (cause) {
    throw cannotMake(path, cause);
  }
  return await cut().catch(async (error: unknown) => {
    if (isNew && isScriptoriumError(error) && error.code === 'LOCKED') await rm(path);
    throw error;
  });
}

/**
 * Throws CORRUPT if the directory has the marker. Even a scribe that appears to be the cluster's only member is
 * refused, because the cut may have removed the entry that added other members.
 */
export function assertUncut(directory: string): void {
  if (!wasCut(directory)) return;
  throw new ScriptoriumError(
    'CORRUPT',
    `the log in ${directory} was cut, so this scribe may have lost entries that it acknowledged; replace the scribe, ` +
      `or, if the other scribes cannot form a quorum, run \`scriptorium unsafe-recover --from ${directory}\``,
  );
}
