/** Atomic file creation: a file that appears under its name when it is whole and durable, or never. */
import { type FileHandle, open, rename, rm } from 'node:fs/promises';
import { dirname } from 'node:path';
import { cannotMake } from '../file-errors.ts';

export const UNFINISHED = '.unfinished';
/** A flush of the journal may have to wait for all that the disk has been handed. So it is handed little at a time. */
const MAX_UNSYNCED_BYTES = 2 * 1024 * 1024;

let made = 0;

/** Its calls must not overlap. They reject with NO_SPACE, READ_ONLY, IO_ERROR or another error of the file system. */
export class NewFile {
  readonly #path: string;
  readonly #temporary: string;
  #file: FileHandle | null = null;
  #unsyncedBytes = 0;

  constructor(path: string) {
    this.#path = path;
    this.#temporary = `${path}.${made++}${UNFINISHED}`;
  }

  write(bytes: Uint8Array): Promise<void> {
    return this.#explained(async () => {
      this.#file ??= await open(this.#temporary, 'wx', 0o600);
      if (this.#unsyncedBytes >= MAX_UNSYNCED_BYTES) {
        await this.#file.datasync();
        this.#unsyncedBytes = 0;
      }
      for (let done = 0; done < bytes.length; ) done += (await this.#file.write(bytes, done)).bytesWritten;
      this.#unsyncedBytes += bytes.length;
    });
  }

  /** Replaces any file of that name. */
  finish(): Promise<void> {
    return this.#explained(async () => {
      await this.#file?.datasync();
      await this.#file?.close();
      await rename(this.#temporary, this.#path);
      this.#file = null;
      await syncFolder(dirname(this.#path));
    });
  }

  /** Does nothing after `finish`. Never rejects: what is left over is removed at the next start. */
  async discard(): Promise<void> {
    if (this.#file === null) return;
    await this.#file.close().catch(() => {});
    await rm(this.#temporary).catch(() => {});
    this.#file = null;
  }

  #explained(work: () => Promise<void>): Promise<void> {
    return work().catch((cause: unknown) => Promise.reject(cannotMake(this.#path, cause)));
  }
}

/** Makes the names in the directory `path` survive a crash. */
export async function syncFolder(path: string): Promise<void> {
  const folder = await open(path, 'r');
  await folder.sync().finally(() => folder.close());
}
