/** Lets a program read the state that an engine has stored in a backup, for example to convert it to another format. */
import { lazily } from './base/shortage.ts';

const importOpen = lazily(() => import('./ops/operator/archive/open.ts'));
const importExport = lazily(() => import('./ops/operator/archive/export.ts'));

/** The newest snapshot of a backup. */
export interface BackupSnapshot {
  /** The name of the engine or state machine that has written the snapshot. */
  readonly machine: string;
  /** The last log entry that the state contains. */
  readonly index: number;
  /** The time of that entry, in milliseconds since 1970. */
  readonly timestampMillis: number;
  /**
   * Yields the bytes that `StateCopy.blocks` has yielded. Damage makes the iteration throw CORRUPT, at the latest after
   * the last block, so trust no block before the iteration has ended.
   */
  blocks(): AsyncIterable<Uint8Array>;
}

/**
 * Opens a backup or an archive, and calls `use` with its newest snapshot of shard 0. No cluster needs to run.
 * @param backup - `url` is a folder or an S3 URL. `keyFile` is the path of the key, if the backup is encrypted.
 * @throws BAD_OPTION if there is no complete snapshot at `url`, or STORE_FAILED if the store cannot be read.
 * @example const name = await readBackup({ url: 'monday' }, async ({ machine }) => machine);
 */
export async function readBackup<Result>(
  backup: { readonly url: string; readonly keyFile?: string | undefined },
  use: (snapshot: BackupSnapshot) => Promise<Result>,
): Promise<Result> {
  const [{ withArchive }, { newestSnapshot }] = [await importOpen(), await importExport()];
  return await withArchive({ url: backup.url, keyFile: backup.keyFile }, async (archive) => {
    const source = await newestSnapshot(archive);
    const { machine, id, timestampMillis } = source.snapshot;
    return await use({ machine, index: id.index, timestampMillis, blocks: () => source.blocks() });
  });
}
