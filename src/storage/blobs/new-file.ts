/**
 * Atomic file creation: a file that appears under its name when it is whole and durable, or never. All but its last bytes are
 * written by direct I/O where the file system has that: the page cache would cost more processor time than all else.
 */
import { constants, type FileHandle, open, rename, rm } from 'node:fs/promises';
import { dirname } from 'node:path';
import { BufferPool } from '../../base/buffer-pool.ts';
import { isUnsupported, making } from '../file-errors.ts';
import { ALIGNMENT, alignedIn, refusesDirectIo } from './open-files.ts';

/** A flush of the journal may have to wait for all that the disk has been handed. So it is handed little at a time. */
const MAX_UNSYNCED_BYTES = 2 * 1024 * 1024;
/** Bytes are gathered in aligned memory, and written so many at a time. */
const STAGE_BYTES = 1024 * 1024;
/** The largest page, so that none is written both directly and through the page cache. */
const DIRECT_UNIT_BYTES = 64 * 1024;

const stages = new BufferPool(4 * STAGE_BYTES);

/** Its calls must not overlap. They reject with NO_SPACE, READ_ONLY, IO_ERROR or another error of the file system. */
export class NewFile {
  readonly #temporary: string;
  readonly #isAllocated: boolean;
  #isFinished = false;
  readonly #memory = stages.take(STAGE_BYTES + ALIGNMENT);
  readonly #stage = alignedIn(this.#memory, STAGE_BYTES);
  #stagedBytes = 0;
  #file: FileHandle | null = null;
  #direct: FileHandle | null = null;
  #hasDirectIo = true;
  #writtenBytes = 0;
  #syncedBytes = 0;

  /** `isAllocated`: the file is there already, for the sake of its disk space. */
  constructor(temporary: string, isAllocated: boolean) {
    this.#temporary = temporary;
    this.#isAllocated = isAllocated;
  }

  write(bytes: Uint8Array): Promise<void> {
    return explained(this.#temporary, async () => {
      for (let done = 0; done < bytes.length; ) {
        const part = bytes.subarray(done, done + STAGE_BYTES - this.#stagedBytes);
        this.#stage.set(part, this.#stagedBytes);
        this.#stagedBytes += part.length;
        done += part.length;
        if (this.#stagedBytes === STAGE_BYTES) await this.#writeStage();
      }
    });
  }

  /** Replaces any file of that name. */
  finish(path: string): Promise<void> {
    return explained(path, async () => {
      await this.#writeStage();
      if (this.#isAllocated) await this.#file?.truncate(this.#writtenBytes);
      await this.#file?.datasync();
      await rename(this.#temporary, path);
      this.#isFinished = true;
      await syncFolder(dirname(path));
    });
  }

  /** Removes a file that was not finished. Never rejects: what is left over goes at the next start. */
  async [Symbol.asyncDispose](): Promise<void> {
    stages.give(this.#memory);
    await this.#direct?.close().catch(() => {});
    await this.#file?.close().catch(() => {});
    if (!this.#isFinished) await rm(this.#temporary).catch(() => {});
  }

  async #writeStage(): Promise<void> {
    this.#file ??= await open(this.#temporary, this.#isAllocated ? 'r+' : 'wx', 0o600);
    const start = this.#writtenBytes;
    const length = this.#stagedBytes;
    if (start - this.#syncedBytes >= MAX_UNSYNCED_BYTES && length === STAGE_BYTES) {
      await this.#file.datasync();
      this.#syncedBytes = start;
    }
    let done = await this.#writeDirectly(length - (length % DIRECT_UNIT_BYTES));
    while (done < length) done += (await this.#file.write(this.#stage, done, length - done, start + done)).bytesWritten;
    this.#writtenBytes += length;
    this.#stagedBytes = 0;
  }

  /** Resolves with the number of bytes that were written. */
  async #writeDirectly(length: number): Promise<number> {
    if (length === 0 || !this.#hasDirectIo) return 0;
    try {
      this.#direct ??= await open(this.#temporary, constants.O_WRONLY | constants.O_DIRECT);
      return (await this.#direct.write(this.#stage, 0, length, this.#writtenBytes)).bytesWritten;
    } catch (error) {
      if (!refusesDirectIo(error)) throw error;
      this.#hasDirectIo = false;
      return 0;
    }
  }
}

const explained = (path: string, work: () => Promise<void>): Promise<void> => making(path, work());

/** Makes the names in the directory `path` survive a crash. */
export async function syncFolder(path: string): Promise<void> {
  const folder = await open(path, 'r');
  await folder.sync().finally(() => folder.close());
}

/** The same, where the file system can. Never for a scribe's directory, whose promises rest on it. */
export const syncFolderIfSupported = (path: string): Promise<void> =>
  syncFolder(path).catch((error: unknown) => (isUnsupported(error) ? undefined : Promise.reject(error)));
