/**
 * Keeps files open while they are being read. They are read by direct I/O, so that a reader who catches up neither fills the page
 * cache nor has the kernel read ahead what another scribe is asked for.
 */
import { constants, type FileHandle, open } from 'node:fs/promises';
import { getSystemErrorName } from 'node:util';
import { addon } from '../../base/addon/addon.ts';
import { idleClock } from '../../base/clock.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import { codeOf } from '../file-errors.ts';

/** Of memory, offsets and lengths. A device that wants more is read through the page cache. */
export const ALIGNMENT = 4096;
/** Besides those that a read is using. */
const MAX_OPEN = 16;
const OPEN_MILLIS = 1000;

/** The reads that begin together wake one thread, once. */
let gathered: { readonly reads: (number | Uint8Array)[]; readonly results: Promise<number[]> } | null = null;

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

/** The first `length` aligned bytes of `memory`, which needs ALIGNMENT more. */
export function alignedIn(memory: Uint8Array, length: number): Uint8Array {
  const start = (ALIGNMENT - addon().offsetInPage(memory)) % ALIGNMENT;
  return memory.subarray(start, start + length);
}

/** The file system has none, or wants more than ALIGNMENT. */
export const refusesDirectIo = (error: unknown): boolean => codeOf(error) === 'EINVAL';

/** Reads reject with CORRUPT if the file ends too early, or with an error of the file system. */
export class OpenFile {
  readonly #handle: Promise<FileHandle>;
  readonly #remembered = new Map<number, Promise<Uint8Array>>();
  /** The reads under way, and one more while it is kept open. */
  users = 1;

  constructor([path, renamed]: Paths, flags: number) {
    this.#handle = open(path, flags).catch((error: unknown) =>
      renamed !== undefined && codeOf(error) === 'ENOENT' ? open(renamed, flags) : Promise.reject(error),
    );
  }

  /** The disk fills `into` itself if that is aligned. */
  async read(position: number, into: Uint8Array): Promise<Uint8Array> {
    const result = await readAt((await this.#handle).fd, position, into);
    if (result === into.length) return into;
    if (result >= 0) throw new ScriptoriumError('CORRUPT', 'its file is cut short');
    const code = getSystemErrorName(result);
    throw Object.assign(new Error(`a read fails with ${code}`), { code });
  }

  /** For a few bytes that many reads need: they are read once while the file stays open. */
  remembered(position: number, length: number): Promise<Uint8Array> {
    const bytes = this.#remembered.get(position) ?? this.read(position, Buffer.allocUnsafe(length));
    this.#remembered.set(position, bytes);
    return bytes;
  }

  async release(): Promise<void> {
    if (--this.users === 0) await this.#handle.then((handle) => handle.close()).catch(() => {});
  }
}

/** The path of a file, and the one that it may have been renamed to. */
export type Paths = readonly [string, string?];

export class OpenFiles {
  /** By path, the oldest first. */
  readonly #open = new Map<string, OpenFile>();
  #cancelClose: (() => void) | null = null;

  async use<T>(paths: Paths, read: (file: OpenFile) => Promise<T>, flags: number = constants.O_DIRECT): Promise<T> {
    const file = this.#open.get(paths[0]) ?? this.#add(paths, flags);
    file.users++;
    try {
      return await read(file);
    } catch (error) {
      void this.close(paths[0]);
      // Any read may be the first that a device with larger sectors refuses.
      if (flags === constants.O_RDONLY || !refusesDirectIo(error)) throw error;
      return await this.use(paths, read, constants.O_RDONLY);
    } finally {
      void file.release();
    }
  }

  /** Call this when a file is replaced or removed. Reads that are under way go on with the old one. */
  async close(path: string): Promise<void> {
    const file = this.#open.get(path);
    this.#open.delete(path);
    await file?.release();
  }

  async closeAll(): Promise<void> {
    this.#cancelClose?.();
    this.#cancelClose = null;
    await Promise.all([...this.#open.keys()].map((path) => this.close(path)));
  }

  #add(paths: Paths, flags: number): OpenFile {
    const [oldest] = this.#open.keys();
    if (this.#open.size >= MAX_OPEN) void this.close(oldest!);
    const file = new OpenFile(paths, flags);
    this.#open.set(paths[0], file);
    this.#cancelClose ??= idleClock.setTimer(OPEN_MILLIS, () => void this.closeAll());
    return file;
  }
}
