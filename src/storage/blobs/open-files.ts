/**
 * A small cache of open files for reading blobs. The files are read with direct I/O, which avoids two problems:
 * - A reader that catches up on old data would fill the page cache.
 * - The kernel's read-ahead would be wasted, because the reader may fetch its next range from another scribe.
 */
import { constants, type FileHandle, open } from 'node:fs/promises';
import { getSystemErrorName } from 'node:util';
import { addon } from '../../base/addon/addon.ts';
import { idleClock } from '../../base/clock.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import { assert } from '../../core/assert.ts';
import { codeOf } from '../file-errors.ts';

/**
 * Direct I/O needs memory, offsets and lengths that are aligned to this many bytes. A device that needs a larger
 * alignment is read through the page cache.
 */
export const ALIGNMENT = 4096;
/** The maximum number of cached files. A file that has left the cache stays open until its reads have ended. */
const MAX_OPEN = 16;
/** No file stays in the cache longer than this, even if it is used often. One timer empties the whole cache. */
const OPEN_MILLIS = 1000;

/**
 * The reads that wait to be passed to the addon, as triples of descriptor, position and buffer. Reads that begin
 * together are passed in one call, so that the addon's thread is woken only once.
 */
let gathered: { readonly reads: (number | Uint8Array)[]; readonly results: Promise<number[]> } | null = null;

/** Reads into `into`. Resolves with the number of bytes read, or with a negative error number of the system. */
async function readAt(descriptor: number, position: number, into: Uint8Array): Promise<number> {
  if (gathered === null) {
    const reads: (number | Uint8Array)[] = [];
    const submit = (): Promise<number[]> => {
      gathered = null;
      return addon().readAt(...reads);
    };
    gathered = { reads, results: Promise.resolve().then(submit) };
  }
  const count = gathered.reads.push(descriptor, position, into) / 3;
  return (await gathered.results)[count - 1]!;
}

/**
 * Returns `length` bytes of `memory`, starting at its first aligned address. `memory` must have at least
 * `length + ALIGNMENT` bytes.
 */
export function alignedIn(memory: Uint8Array, length: number): Uint8Array {
  const start = (ALIGNMENT - addon().offsetInPage(memory)) % ALIGNMENT;
  return memory.subarray(start, start + length);
}

/** True if the error means that the file system has no direct I/O, or needs a larger alignment than ALIGNMENT. */
export const refusesDirectIo = (error: unknown): boolean => codeOf(error) === 'EINVAL';

/** A file that is open for reading. Reads reject with CORRUPT if the file is too short, or with a file system error. */
export class OpenFile {
  readonly #handle: Promise<FileHandle>;
  readonly #remembered = new Map<number, Promise<Uint8Array>>();
  /** The reference count: one for each read in progress, plus one while the file is in the cache. */
  users = 1;
  readonly #onClosing: (closed: Promise<void>) => void;

  /** @param onClosing - Called when the last reference is given up, with a promise for the end of the close. */
  constructor([path, renamed]: Paths, flags: number, onClosing: (closed: Promise<void>) => void) {
    this.#onClosing = onClosing;
    this.#handle = open(path, flags).catch((error: unknown) =>
      renamed !== undefined && codeOf(error) === 'ENOENT' ? open(renamed, flags) : Promise.reject(error),
    );
  }

  /** Fills `into` with the bytes at `position`. If `into` is aligned, no copy is made on the way from the disk. */
  async read(position: number, into: Uint8Array): Promise<Uint8Array> {
    assert(this.users > 0, 'a file is read only while it is open');
    const result = await readAt((await this.#handle).fd, position, into);
    if (result === into.length) return into;
    if (result >= 0) throw new ScriptoriumError('CORRUPT', 'the file is cut short');
    const code = getSystemErrorName(result);
    throw Object.assign(new Error(`a read failed with ${code}`), { code });
  }

  /** Like `read`, but caches the result while the file is open. Use it for small ranges that many reads need. */
  remembered(position: number, length: number): Promise<Uint8Array> {
    const bytes = this.#remembered.get(position) ?? this.read(position, Buffer.allocUnsafe(length));
    this.#remembered.set(position, bytes);
    return bytes;
  }

  /** Gives up one reference, and closes the file if that was the last. */
  async release(): Promise<void> {
    assert(this.users > 0, 'a file is released once for each of its users');
    if (--this.users > 0) return;
    const closed = this.#handle.then((handle) => handle.close()).catch(() => {});
    this.#onClosing(closed);
    await closed;
  }
}

/** The path of a file, and optionally a second path to try in case the file has been renamed. */
export type Paths = readonly [string, string?];

export class OpenFiles {
  /** The cached files by their first path, oldest first. */
  readonly #open = new Map<string, OpenFile>();
  /** One promise for each file that is being closed. */
  readonly #closing = new Set<Promise<void>>();
  #cancelClose: (() => void) | null = null;

  /** Calls `read` with the open file. If the file system refuses direct I/O, calls it again without direct I/O. */
  async use<T>(paths: Paths, read: (file: OpenFile) => Promise<T>, flags: number = constants.O_DIRECT): Promise<T> {
    const file = this.#open.get(paths[0]) ?? this.#add(paths, flags);
    assert(file.users > 0, 'a file in the cache has not been closed');
    file.users++;
    try {
      return await read(file);
    } catch (error) {
      void this.close(paths[0]);
      // Retry without direct I/O, even if direct reads have worked before. A device whose sectors are larger than
      // ALIGNMENT accepts some direct reads and refuses others.
      if (flags === constants.O_RDONLY || !refusesDirectIo(error)) throw error;
      return await this.use(paths, read, constants.O_RDONLY);
    } finally {
      void file.release();
    }
  }

  /**
   * Removes a file from the cache. Call this when the file is replaced or deleted. Running reads finish on the old
   * file.
   */
  async close(path: string): Promise<void> {
    const file = this.#open.get(path);
    this.#open.delete(path);
    await file?.release();
  }

  /** Empties the cache. Resolves when all files are closed, except those that are still being read. */
  async closeAll(): Promise<void> {
    this.#cancelClose?.();
    this.#cancelClose = null;
    await Promise.all([...this.#closing, ...[...this.#open.keys()].map((path) => this.close(path))]);
  }

  #add(paths: Paths, flags: number): OpenFile {
    const [oldest] = this.#open.keys();
    if (this.#open.size >= MAX_OPEN) void this.close(oldest!);
    const file = new OpenFile(paths, flags, (closed) => {
      this.#closing.add(closed);
      void closed.then(() => this.#closing.delete(closed));
    });
    this.#open.set(paths[0], file);
    assert(this.#open.size <= MAX_OPEN, 'the number of cached files is bounded');
    this.#cancelClose ??= idleClock.setTimer(OPEN_MILLIS, () => void this.closeAll());
    return file;
  }
}
