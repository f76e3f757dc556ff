/**
 * Copies the directory of a `DurableLog` while its writer goes on.
 *
 * Copying the files with another program can mix different moments, or miss a segment that is renamed meanwhile. So a
 * backup is made from a read-only view, which fixes one moment, and the writer frees no segment until it has ended.
 */
import { mkdir, realpath } from 'node:fs/promises';
import { dirname } from 'node:path';
import { ScriptoriumError } from '../base/errors.ts';
import { formatCounted } from '../base/format.ts';
import { checkArgument, FUNCTION, optionsCheck, TEXT } from '../base/options.ts';
import { codeOf, making } from './file-errors.ts';
import { type InspectReport, inspectDirectory } from './journal-tools.ts';
import { JournalView } from './journal-view.ts';
import { describeRange, wayOutOfDamage } from './log-reader.ts';
import { syncFolderIfSupported } from './sync-file.ts';
import { warn } from './warn.ts';

/** Options of `backup`. */
export interface BackupOptions {
  /** Called about once a second with the share of the files that is copied, from 0 to 1. The check of the copy follows. */
  readonly onProgress?: (share: number) => void;
}

const checkBackupOptions = optionsCheck<BackupOptions>({ onProgress: FUNCTION });
const PROGRESS_MILLIS = 1000;

/** Creates `directory` and its parents, unless they exist. */
async function makeDirectory(directory: string): Promise<void> {
  await mkdir(directory, { recursive: true, mode: 0o750 }).catch((error: unknown) => {
    // These codes mean that a file, or a symbolic link that leads nowhere, is in the place of a directory.
    throw ['EEXIST', 'ENOENT'].includes(codeOf(error)) ? Object.assign(error as Error, { code: 'ENOTDIR' }) : error;
  });
}

/**
 * Creates the parents of `directory` and makes them durable. Existing parents are synced too, because an earlier
 * process may have created them and crashed before syncing them.
 */
export async function makeParents(directory: string): Promise<void> {
  await makeDirectory(dirname(directory));
  for (let path = await realpath(dirname(directory)); path !== dirname(path); path = dirname(path)) {
    await syncFolderIfSupported(dirname(path)).catch((error: unknown) => {
      if (!['EACCES', 'EPERM', 'EROFS'].includes(codeOf(error))) throw error;
    });
  }
}

/**
 * Copies the journal in `from`, with any damage that it has. Then reads the copy back, and resolves with what it holds.
 * @param signal - Abandons the copy, which then rejects with CLOSED.
 */
export async function copyJournal(
  from: string,
  to: string,
  { onProgress }: BackupOptions,
  signal?: AbortSignal,
): Promise<InspectReport> {
  const view = await JournalView.open(from);
  const close = (): void => view.close();
  const progress = onProgress && setInterval(() => onProgress(view.copiedShare), PROGRESS_MILLIS);
  try {
    if (signal?.aborted === true) close();
    signal?.addEventListener('abort', close);
    await making(to, makeParents(to));
    await making(to, makeDirectory(to));
    const doubt = await view.copyTo(to);
    if (doubt !== '') warn(`a power cut may take the copy of a log, because ${doubt}`);
  } finally {
    clearInterval(progress);
    signal?.removeEventListener('abort', close);
    close();
  }
  const report = await inspectDirectory(to, 1);
  if (report.failure === null) return report;
  const { code, message } = report.failure.error;
  throw new ScriptoriumError(code, `the copy in ${to} cannot be read back, so remove it: ${message}`, {
    cause: report.failure.error,
  });
}

/** Implements `DurableLog.backup`. */
export async function backUp(from: string, to: string, options: BackupOptions, signal: AbortSignal): Promise<void> {
  checkArgument('directory', to, TEXT);
  checkBackupOptions(options);
  const [damaged, ...others] = (await copyJournal(from, to, options, signal)).damage;
  if (damaged === undefined) return;
  const missing =
    describeRange(damaged) + (others.length === 0 ? '' : ` and ${formatCounted(others.length, 'further range')}`);
  throw new ScriptoriumError(
    'CORRUPT',
    `the backup in ${to} has all entries that could be read, but not ${missing}; keep your older backups, and ` +
      wayOutOfDamage(from),
  );
}
