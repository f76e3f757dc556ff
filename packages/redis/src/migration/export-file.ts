/** Converts a backup of a cluster with the Redis engine into an ordinary RDB file. */
import { existsSync } from 'node:fs';
import { link, open, rename, rm, writeFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { isScriptoriumError, readBackup, ScriptoriumError } from 'scriptorium/service';
import { rdbIn } from '../replication/snapshot-format.ts';

interface ExportOptions {
  readonly backup: string;
  readonly keyFile: string | undefined;
  /** The file to write, which must not exist. */
  readonly out: string;
  note(text: string): void;
}

/** Resolves with the capabilities that a server needs to load the file. Never leaves an incomplete file behind. */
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
  const taken = new ScriptoriumError('NOT_EMPTY', `${path} exists already, and was not changed; name another file`);
  if (existsSync(path)) throw taken;
  if (!existsSync(dirname(path))) throw new ScriptoriumError('BAD_OPTION', `there is no folder ${dirname(path)}`);
  const unfinished = `${path}.${process.pid}.unfinished`;
  try {
    await writeFile(unfinished, blocks, { flag: 'wx', mode: 0o600 });
    await sync(unfinished);
    // A hard link fails if the name was taken meanwhile. Some file systems have no hard links, or cannot sync a folder.
    await link(unfinished, path).catch((error: NodeJS.ErrnoException) =>
      error.code === 'EEXIST' || existsSync(path) ? Promise.reject(taken) : rename(unfinished, path),
    );
    await sync(dirname(path)).catch((error: NodeJS.ErrnoException) => error.code === 'EINVAL' || Promise.reject(error));
  } catch (cause) {
    if (isScriptoriumError(cause)) throw cause;
    const { code, message } = cause as NodeJS.ErrnoException;
    throw new ScriptoriumError(code === 'ENOSPC' ? 'NO_SPACE' : 'IO_ERROR', `${path} cannot be written: ${message}`, {
      cause,
    });
  } finally {
    await rm(unfinished, { force: true }).catch(() => {});
  }
}

async function sync(path: string): Promise<void> {
  const file = await open(path, 'r');
  await file.sync().finally(() => file.close());
}
