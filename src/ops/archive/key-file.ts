/** Reads and creates the file that holds the encryption key of an archive. An existing file is never overwritten. */

import { open, writeFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { ScriptoriumError } from '../../base/errors.ts';
import { throwIfShortage } from '../../base/shortage.ts';
import { syncFolder } from '../../storage/sync-file.ts';
import { ArchiveKey, newKeyText } from './format/key.ts';

const MAX_FILE_BYTES = 256;

/** Reads the key in a file. Rejects with BAD_OPTION if the file cannot be read or holds no key. */
export async function readKeyFile(path: string): Promise<ArchiveKey> {
  const read = async (): Promise<string> => {
    await using file = await open(path);
    const { buffer, bytesRead } = await file.read(Buffer.alloc(MAX_FILE_BYTES));
    return buffer.toString('latin1', 0, bytesRead);
  };
  const text = await read().catch((cause: Error) => {
    throwIfShortage('the key of the archive cannot be read', cause);
    throw new ScriptoriumError('BAD_OPTION', `cannot read the key of the archive: ${cause.message}`, { cause });
  });
  return new ArchiveKey(text, path);
}

/**
 * Generates a key, and saves it durably in a new file that only its owner can read. Rejects with NOT_EMPTY if the file
 * exists, and with BAD_OPTION if the file cannot be written.
 */
export async function createKeyFile(path: string): Promise<ArchiveKey> {
  const text = newKeyText();
  try {
    await writeFile(path, text, { flag: 'wx', mode: 0o600, flush: true });
    await syncFolder(dirname(path));
  } catch (cause) {
    const { code, message } = cause as NodeJS.ErrnoException;
    if (code === 'EEXIST')
      throw new ScriptoriumError('NOT_EMPTY', `${path} exists; it was not overwritten, because an archive may need it`);
    throw new ScriptoriumError('BAD_OPTION', `cannot write the key: ${message}`, { cause });
  }
  return new ArchiveKey(text);
}
