/**
 * Keeps the files of packs open while they are being read, with their checksums. They are read by direct I/O, so that a reader
 * who catches up neither fills the page cache nor has the kernel read ahead what another scribe is asked for.
 */
import { constants, type FileHandle, open } from 'node:fs/promises';
import { addon } from '../../base/addon/addon.ts';
import { idleClock } from '../../base/clock.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import { PACK_BLOCK_BYTES, type Piece, SUM_BYTES } from '../../wire/pack.ts';

/** Of memory, offsets and lengths. A device that wants more is read through the page cache. */
export const ALIGNMENT = 4096;
/** Besides those that a read is using. */
const MAX_OPEN = 16;
const OPEN_MILLIS = 1000;

/** The first `length` aligned bytes of `memory`, which needs ALIGNMENT more. */
export function alignedIn(memory: Uint8Array, length: number): Uint8Array {
  const start = (ALIGNMENT - addon().offsetInPage(memory)) % ALIGNMENT;
  return memory.subarray(start, start + length);
}

const inPages = (bytes: number): number => ALIGNMENT * Math.ceil(bytes / ALIGNMENT);

/** The file system has none, or wants more than ALIGNMENT. */
export const refusesDirectIo = (error: unknown): boolean => (error as NodeJS.ErrnoException).code === 'EINVAL';

/** Reads at least `needed` bytes from `position` on. Rejects with CORRUPT if the file ends before. */
async function fill(file: FileHandle, bytes: Uint8Array, position: number, needed: number): Promise<void> {
  for (let done = 0; done < needed; ) {
    const { bytesRead } = await file.read(bytes, done, bytes.length - done, position + done);
    if (bytesRead === 0) throw new ScriptoriumError('CORRUPT', 'the file of a pack is cut short');
    done += bytesRead;
  }
}

interface OpenPack {
  readonly file: FileHandle;
  /** What follows the bytes of the pack: their checksums, and the trailer. */
  readonly end: Uint8Array;
}

/** A pack of `size` bytes in a file of `fileBytes`. */
export interface PackLayout {
  readonly path: string;
  readonly size: number;
  readonly fileBytes: number;
}

interface Shared {
  readonly opened: Promise<OpenPack>;
  /** The reads under way, and one more while it is kept open. */
  users: number;
}

/** Reads reject with CORRUPT if a file is cut short, or with an error of the file system. They check nothing. */
export class OpenPacks {
  /** By path, the oldest first. */
  readonly #kept = new Map<string, Shared>();
  #cancelClose: (() => void) | null = null;

  /** Fills `sums` and `data`. The memory of `data` must be aligned, and is overwritten up to the next aligned place. */
  read(layout: PackLayout, { offset, sums, data }: Omit<Piece, 'size'>): Promise<void> {
    return this.#use(layout, async ({ file, end }) => {
      await fill(file, new Uint8Array(data.buffer, data.byteOffset, inPages(data.length)), offset, data.length);
      const start = (offset / PACK_BLOCK_BYTES) * SUM_BYTES;
      sums.set(end.subarray(start, start + sums.length));
    });
  }

  /** What follows the bytes of the pack, as it is on the disk now. */
  async readEnd(layout: PackLayout): Promise<Uint8Array> {
    await this.close(layout.path);
    return await this.#use(layout, async ({ end }) => end);
  }

  async #use<T>(
    layout: PackLayout,
    read: (pack: OpenPack) => Promise<T>,
    flags: number = constants.O_DIRECT,
  ): Promise<T> {
    const { path } = layout;
    const shared = this.#kept.get(path) ?? this.#keep(layout, flags);
    shared.users++;
    try {
      return await read(await shared.opened);
    } catch (error) {
      void this.close(path);
      // Any read may be the first that a device with larger sectors refuses.
      if (flags === 0 || !refusesDirectIo(error)) throw error;
      return await this.#use(layout, read, 0);
    } finally {
      void release(shared);
    }
  }

  /** Call this when a file is replaced or removed. Reads that are under way go on with the old one. */
  async close(path: string): Promise<void> {
    const shared = this.#kept.get(path);
    this.#kept.delete(path);
    if (shared !== undefined) await release(shared);
  }

  async closeAll(): Promise<void> {
    this.#cancelClose?.();
    this.#cancelClose = null;
    await Promise.all([...this.#kept.keys()].map((path) => this.close(path)));
  }

  #keep(layout: PackLayout, flags: number): Shared {
    const [oldest] = this.#kept.keys();
    if (this.#kept.size >= MAX_OPEN) void this.close(oldest!);
    const shared = { opened: openPack(layout, flags), users: 1 };
    this.#kept.set(layout.path, shared);
    this.#cancelClose ??= idleClock.setTimer(OPEN_MILLIS, () => void this.closeAll());
    return shared;
  }
}

async function release(shared: Shared): Promise<void> {
  if (--shared.users === 0) await shared.opened.then(({ file }) => file.close()).catch(() => {});
}

async function openPack({ path, size, fileBytes }: PackLayout, flags: number): Promise<OpenPack> {
  const file = await open(path, constants.O_RDONLY | flags);
  try {
    const start = size % ALIGNMENT;
    const end = start + fileBytes - size;
    const length = inPages(end);
    const pages = alignedIn(Buffer.allocUnsafeSlow(length + ALIGNMENT), length);
    await fill(file, pages, size - start, end);
    return { file, end: pages.subarray(start, end) };
  } catch (error) {
    await file.close();
    throw error;
  }
}
