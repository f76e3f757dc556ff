/**
 * A folder on a simulated disk. A crash may undo what was not synced: the end of a file, and any change of a file name.
 */
import { basename } from 'node:path';
import type { Random } from '../../../../src/tools/stress/random.ts';
import type { Disk } from './disk.ts';
import type { Process } from './process.ts';

const CALL_MILLIS = 0.1;
const SYNC_MILLIS = 1;
const POLL_MILLIS = 50;

export interface File {
  isCorrupt?: boolean;
  bytes: Buffer;
  syncedBytes: number;
}

export interface Descriptor {
  allocate(bytes: number): Promise<void>;
  read(position: number, into: Uint8Array): Promise<number>;
}

const systemError = (code: string, path: string): Error => Object.assign(new Error(`${code}: ${path}`), { code });

export class Folder {
  readonly files = new Map<string, File>();
  /** The extra delay of each sync of a file. */
  syncMillis = 0;
  #synced = new Map<string, File>();

  get bytes(): number {
    return [...this.files.values()].reduce((sum, { bytes }) => sum + bytes.length, 0);
  }

  sync(): void {
    this.#synced = new Map(this.files);
  }

  crash(random: Random): void {
    for (const name of new Set([...this.#synced.keys(), ...this.files.keys()])) {
      const before = this.#synced.get(name);
      if (before === this.files.get(name) || random.pick([true, false])) continue;
      if (before === undefined) this.files.delete(name);
      else this.files.set(name, before);
    }
    for (const file of this.files.values()) {
      if (file.syncedBytes === file.bytes.length) continue;
      file.syncedBytes = random.integer(file.syncedBytes, file.bytes.length + 1);
      file.bytes = file.bytes.subarray(0, file.syncedBytes);
    }
    this.sync();
  }
}

/** The calls of `node:fs/promises` for the paths in this disk's folder, and for the folder itself. */
export function folderCalls(owner: Process, disk: Disk, folder: Folder) {
  const later = async <T>(work: () => T, millis = CALL_MILLIS): Promise<T> => {
    while (!Number.isFinite(disk.delayMillis)) await owner.later(POLL_MILLIS, () => {});
    return await owner.later(millis + disk.delayMillis, work);
  };
  const find = (path: string): File => {
    const file = folder.files.get(basename(path));
    if (file === undefined) throw systemError('ENOENT', path);
    return file;
  };
  const close = async (): Promise<void> => {};
  const grow = (file: File, length: number, path: string): void => {
    if (length - file.bytes.length > disk.freeBytes) throw systemError('ENOSPC', path);
    if (length > file.bytes.length) file.bytes = Buffer.concat([file.bytes], length);
  };
  const handleOf = (file: File, path: string): object => ({
    /** The simulated addon calls these. */
    fd: {
      allocate: (length) => later(() => grow(file, length, path)),
      read: (position, into) => later(() => file.bytes.subarray(position).copy(into)),
    } satisfies Descriptor,
    truncate: (length: number) =>
      later(() =>
        Object.assign(file, { bytes: file.bytes.subarray(0, length), syncedBytes: Math.min(file.syncedBytes, length) }),
      ),
    write: (bytes: Uint8Array, offset: number, length: number, position: number) =>
      later(() => {
        grow(file, position + length, path);
        file.bytes.set(bytes.subarray(offset, offset + length), position);
        file.syncedBytes = Math.min(file.syncedBytes, position);
        return { bytesWritten: length };
      }),
    datasync: () =>
      later(() => Object.assign(file, { syncedBytes: file.bytes.length }), SYNC_MILLIS + folder.syncMillis),
    close,
  });
  return {
    mkdir: (path: string) =>
      later(() => {
        if (basename(path) === 'blobs') throw Object.assign(new Error(`${path} exists`), { code: 'EEXIST' });
      }),
    readdir: () => later(() => [...folder.files.keys(), ...(folder === disk.blobs ? disk.shardBlobs.keys() : [])]),
    stat: (path: string) =>
      later(() => (owner.world.disks.has(path) ? { dev: path } : { size: find(path).bytes.length })),
    readFile: (path: string) => later(() => Buffer.from(find(path).bytes)),
    rm: (path: string, { force = false } = {}) =>
      later(() => (force || find(path)) && folder.files.delete(basename(path))),
    rename: (from: string, to: string) =>
      later(() => {
        folder.files.set(basename(to), find(from));
        folder.files.delete(basename(from));
      }),
    open: (path: string, flags: string) =>
      later(() => {
        if (flags === 'r') return { sync: () => later(() => folder.sync(), SYNC_MILLIS), close };
        if (flags === 'wx' || (/^a/.test(flags) && !folder.files.has(basename(path)))) {
          if (folder.files.has(basename(path))) throw systemError('EEXIST', path);
          folder.files.set(basename(path), { bytes: Buffer.alloc(0), syncedBytes: 0 });
        }
        return handleOf(find(path), path);
      }),
  };
}

/** Like `folderCalls`, for the folder `blobs/N` of a shard. That folder itself is made and removed durably at once. */
export function shardFolderCalls(owner: Process, disk: Disk, shard: string): object {
  const calls = folderCalls(owner, disk, disk.shardBlobs.get(shard) ?? new Folder());
  return {
    ...calls,
    mkdir: (path: string) =>
      owner.later(CALL_MILLIS, () => {
        if (disk.shardBlobs.has(shard)) throw systemError('EEXIST', path);
        disk.shardBlobs.set(shard, new Folder());
      }),
    rm: (path: string, options: { force?: boolean; recursive?: boolean } = {}) =>
      options.recursive ? owner.later(CALL_MILLIS, () => disk.shardBlobs.delete(shard)) : calls.rm(path, options),
  };
}
