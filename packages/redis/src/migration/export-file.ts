/** Converts a backup of a cluster with the Redis engine into an ordinary RDB file. */
import { existsSync } from 'node:fs';
import { open, rename, rm, writeFile } from 'node:fs/promises';
import { isScriptoriumError, readBackup, ScriptoriumError } from 'scriptorium/service';
import { rdbIn } from '../replication/snapshot-format.ts';

interface ExportOptions {
  readonly backup: string;
  readonly keyFile: string | undefined;
  /** The file to write, which must not exist. */
  readonly out: string;
  note(text: string): void;
}

/** Resolves with the capabilities that a server needs to load the file. Leaves no file behind if it rejects. */
export function exportFile({ backup, keyFile, out, note }: ExportOptions): Promise<string> {
  return readBackup({ url: backup, keyFile }, async (snapshot) => {
    note(
      `checking and copying the state up to entry ${snapshot.index} of ${new Date(snapshot.timestampMillis).toISOString()}`,
    );
    const { capabilities, blocks } = await rdbIn(snapshot);
    await createFile(out, blocks);
    return capabilities;
  });
}

/** The file gets its name only when it is whole, because damage in the backup may show only after the last block. */
async function createFile(path: string, blocks: AsyncIterable<Uint8Array>): Promise<void> {
  const refuseExisting = (): void => {
    if (existsSync(path))
      throw new ScriptoriumError('NOT_EMPTY', `${path} exists already, and was not changed; name another file`);
  };
  refuseExisting();
  const unfinished = `${path}.${process.pid}.unfinished`;
  try {
    const file = await open(unfinished, 'wx', 0o600);
    await writeFile(file, blocks)
      .then(() => file.sync())
      .finally(() => file.close());
    refuseExisting();
    await rename(unfinished, path);
  } catch (cause) {
    await rm(unfinished, { force: true }).catch(() => {});
    if (isScriptoriumError(cause)) throw cause;
    const { code, message } = cause as NodeJS.ErrnoException;
    throw new ScriptoriumError(code === 'ENOSPC' ? 'NO_SPACE' : 'IO_ERROR', `${path} was not written: ${message}`, {
      cause,
    });
  }
}
