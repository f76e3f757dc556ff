/**
 * Keeps the files of packs open while they are being read, with their checksums. They are read by direct I/O, so that a reader
 * who catches up neither fills the page cache nor has the kernel read ahead what another scribe is asked for.
 */
import { constants, type FileHandle, open } from 'node:fs/promises';
import { addon } from '../../base/addon/addon.ts';
import { idleClock } from '../../base/clock.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import { blocksIn, SUM_BYTES } from '../../wire/pack.ts';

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

/** Reads at least `needed` bytes from `position` on. Rejects with CORRUPT if the file ends before. */
export async function fill(
  file: FileHandle,
  bytes: Uint8Array,
  position: number,
  needed = bytes.length,
): Promise<void> {
  for (let done = 0; done < needed; ) {
    const { bytesRead } = await file.read(bytes, done, bytes.length - done, position + done);
    if (bytesRead === 0) throw new ScriptoriumError('CORRUPT', 'the file of a pack is cut short');
    done += bytesRead;
  }
}

export interface OpenPack {
  readonly file: FileHandle;
  readonly sums: Uint8Array;
}

interface Shared {
  readonly opened: Promise<OpenPack>;
  /** The reads under way, and one more while it is kept open. */
  users: number;
}

export class OpenPacks {
  /** By path, the oldest first. */
  readonly #kept = new Map<string, Shared>();
  #cancelClose: (() => void) | null = null;

  /** Lends the pack of `size` bytes at `path`. Rejects with CORRUPT, an error of the file system, or that of `read`. */
  async use(path: string, size: number, read: (pack: OpenPack) => Promise<void>): Promise<void> {
    const shared = this.#kept.get(path) ?? this.#keep(path, size);
    shared.users++;
    try {
      await read(await shared.opened);
    } catch (error) {
      void this.close(path);
      throw error;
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

  #keep(path: string, size: number): Shared {
    const [oldest] = this.#kept.keys();
    if (this.#kept.size >= MAX_OPEN) void this.close(oldest!);
    const opened = openPack(path, size, constants.O_DIRECT).catch((error: NodeJS.ErrnoException) =>
      error.code === 'EINVAL' ? openPack(path, size, 0) : Promise.reject(error),
    );
    const shared = { opened, users: 1 };
    this.#kept.set(path, shared);
    this.#cancelClose ??= idleClock.setTimer(OPEN_MILLIS, () => void this.closeAll());
    return shared;
  }
}

async function release(shared: Shared): Promise<void> {
  if (--shared.users === 0) await shared.opened.then(({ file }) => file.close()).catch(() => {});
}

/** The checksums follow the bytes of the pack. */
async function openPack(path: string, size: number, flags: number): Promise<OpenPack> {
  const file = await open(path, constants.O_RDONLY | flags);
  try {
    const start = size % ALIGNMENT;
    const end = start + SUM_BYTES * blocksIn(size);
    const length = ALIGNMENT * Math.ceil(end / ALIGNMENT);
    const pages = alignedIn(Buffer.allocUnsafeSlow(length + ALIGNMENT), length);
    await fill(file, pages, size - start, end);
    return { file, sums: pages.subarray(start, end) };
  } catch (error) {
    await file.close();
    throw error;
  }
}
