/**
 * A marker file that exists in a scribe's directory while a restore copies a log into it. If the restore is killed, the
 * marker stays, so that no scribe starts from the incomplete log.
 */
import { existsSync } from 'node:fs';
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ScriptoriumError } from '../base/errors.ts';
import { cannotMake } from './file-errors.ts';
import { syncFolder } from './sync-file.ts';

const MARK = 'restore-unfinished';

/** Durably creates the marker, or removes it if `isUnfinished` is false. */
export async function markUnfinished(directory: string, isUnfinished: boolean): Promise<void> {
  const path = join(directory, MARK);
  try {
    await (isUnfinished ? writeFile(path, '') : rm(path));
    await syncFolder(directory);
  } catch (cause) {
    throw cannotMake(path, cause);
  }
}

/** Throws NOT_FORMATTED if the directory contains the marker. */
export function assertFinished(directory: string): void {
  if (!existsSync(join(directory, MARK))) return;
  throw new ScriptoriumError(
    'NOT_FORMATTED',
    `the restore into ${directory} has not finished; if it is no longer running, empty the directory and run the restore again`,
  );
}
