/**
 * Makes the directory of a removed scribe blank, so that its node can join again as a new member. The caller must have
 * verified that the cluster no longer needs the directory's data (joining.ts).
 *
 * A crash could leave half a journal, from which no scribe could start. So a marker file is written first, and every
 * start finishes the work if it finds the marker. The marker is in a folder that a blank directory may have.
 */
import { existsSync } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { syncFolder } from '../../storage/sync-file.ts';
import {
  BOOTSTRAP_FOLDER,
  emptyDirectory,
  makeDirectory,
  removeFile,
  replaceFile,
} from '../operator/files/directories.ts';

/** The names that a scribe's directory may hold (docs/internals/disk-format.md). No other file is ever deleted. */
const OWN_FILES = [
  /^(IDENTITY|FORMATTING|WITNESS|LOCK|(segment|kept)-\w+\.log|spare-\w+\.seg|prepare\.tmp|.*\.corrupt)$/,
  /^(blobs|(workers|replaying)(-\d+)?|peers|no-secret|has-secret|tls|bootstrap|lost\+found)$/,
];

const markIn = (directory: string): string => join(directory, BOOTSTRAP_FOLDER, 'discarding');

/** Returns the files in the directory that are not the scribe's. A directory with such files cannot be formatted. */
export const foreignFilesIn = async (directory: string): Promise<string[]> =>
  (await readdir(directory)).filter((name) => !OWN_FILES.some((pattern) => pattern.test(name)));

/** Durably marks the directory's data as no longer needed. The scribe may still be running. */
export async function beginDiscarding(directory: string): Promise<void> {
  makeDirectory(dirname(markIn(directory)));
  await syncFolder(directory);
  await replaceFile(markIn(directory), '');
}

/** Empties the directory if it is marked. No scribe may be running on the directory. */
export async function finishDiscarding(directory: string): Promise<void> {
  if (!existsSync(markIn(directory))) return;
  // The identity goes first, so that not even a build that ignores the marker can vote with a part of the log.
  await removeFile(join(directory, 'IDENTITY'));
  await emptyDirectory(directory);
  await syncFolder(directory);
  await removeFile(markIn(directory));
}
