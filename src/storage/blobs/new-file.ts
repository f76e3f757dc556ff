/**
 * Creates a file atomically: the file is written under a temporary name, and gets its real name only when it is
 * complete and durable. Where the file system allows it, all but a rest below 64 KiB is written with direct I/O,
 * because copying the bytes into the page cache would take more processor time than everything else in the write.
 */
import { constants, type FileHandle, open, rename, rm } from 'node:fs/promises';
import { dirname } from 'node:path';
import { BufferPool } from '../../base/buffer-pool.ts';
import { assert } from '../../core/assert.ts';
import { making } from '../file-errors.ts';
import { syncData, syncFolder } from '../sync-file.ts';
import { ALIGNMENT, alignedIn, refusesDirectIo } from './open-files.ts';

/**
 * A new file is fsynced every time this many bytes have been written. An fsync of the journal may have to wait for all
 * pending writes on the disk, so many unsynced bytes in this file would delay appends to the log.
 */
const MAX_UNSYNCED_BYTES = 2 * 1024 * 1024;
/** Size of the stage: the aligned buffer in which bytes are collected, and which is written when it is full. */
const STAGE_BYTES = 1024 * 1024;
/**
 * The length of a direct write is a multiple of this, which is the largest size that a memory page can have. So no page
 * is written partly with direct I/O and partly through the page cache.
 */
const DIRECT_UNIT_BYTES = 64 * 1024;

const stages = new BufferPool(4 * STAGE_BYTES);

/**
 * A file that is being written. Calls must not overlap. They reject with NO_SPACE, READ_ONLY, IO_ERROR or another
 * error of the file system.
 */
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

  /**
   * @param isAllocated - True if the file `temporary` exists already and holds reserved disk space. It is then
   * overwritten in place, so that the write can use that space.
   */
  constructor(temporary: string, isAllocated: boolean) {
    this.#temporary = temporary;
    this.#isAllocated = isAllocated;
  }

  write(bytes: Uint8Array): Promise<void> {
    assert(!this.#isFinished, 'a file does not change after it has got its name');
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

  /** Makes the file durable and renames it to `path`, replacing any file of that name. */
  finish(path: string): Promise<void> {
    assert(!this.#isFinished, 'a file is finished only once');
    return explained(path, async () => {
      await this.#writeStage();
      assert(this.#stagedBytes === 0, 'all bytes of a file are written before it is fsynced and renamed');
      const file = this.#file;
      if (this.#isAllocated) await file?.truncate(this.#writtenBytes);
      if (file) await syncData(file);
      await rename(this.#temporary, path);
      this.#isFinished = true;
      await syncFolder(dirname(path));
    });
  }

  /**
   * Closes the file, and removes it unless it was finished. Never rejects, because any leftover file is removed when
   * the scribe next starts.
   */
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
      await syncData(this.#file);
      this.#syncedBytes = start;
    }
    let done = await this.#writeDirectly(length - (length % DIRECT_UNIT_BYTES));
    while (done < length) done += (await this.#file.write(this.#stage, done, length - done, start + done)).bytesWritten;
    assert(this.#writtenBytes === start && this.#stagedBytes === length, 'the writes to a new file do not overlap');
    this.#writtenBytes += length;
    this.#stagedBytes = 0;
  }

  /**
   * Writes the first `length` bytes of the stage with direct I/O. Resolves with the number of bytes written, which is 0
   * if direct I/O is not supported.
   */
  async #writeDirectly(length: number): Promise<number> {
    if (length === 0 || !this.#hasDirectIo) return 0;
    assert(this.#writtenBytes % DIRECT_UNIT_BYTES === 0, 'a direct write begins at the boundary of a page');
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
