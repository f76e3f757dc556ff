/**
 * The files of all simulated hosts, apart from journals and blobs: modules, cluster files and the scribes' small
 * metadata files. Crashes never damage these files.
 */
import { constants, readFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { fileURLToPath } from 'node:url';
import { ROOT } from '../../../harness/root.ts';
import { folderCalls, shardFolderCalls } from './folder.ts';
import type { Process } from './process.ts';

const CALL_MILLIS = 0.1;

type Path = string | URL;
type Content = string | Uint8Array | AsyncIterable<Uint8Array>;

const missing = (path: Path): Error => Object.assign(new Error(`ENOENT: ${path}`), { code: 'ENOENT' });
const plain = (path: Path): string => (typeof path === 'string' ? path : fileURLToPath(path));

export class Files {
  readonly #contents = new Map<string, Buffer>();

  write(path: string, content: string | Uint8Array): void {
    this.#contents.set(path, Buffer.from(content));
  }

  /** The files of the package itself are the real ones. */
  read(path: string): Buffer {
    const content = path.startsWith(ROOT) ? readFileSync(path) : this.#contents.get(path);
    if (content === undefined) throw missing(path);
    return content;
  }

  syncCalls(owner: Process) {
    const { world } = owner;
    return {
      writeFileSync: (path: string, content: Uint8Array) => this.write(path, content),
      rmSync: (path: string) => this.#contents.delete(path),
      // A file's content stands for its descriptor. A thread of a killed process runs on until its call ends.
      openSync: (path: string) => this.read(path),
      writeSync: (file: Buffer, bytes: Uint8Array, ...[, , position]: number[]) =>
        owner.isAlive && file.set(bytes, position),
      closeSync: () => {},
      existsSync: (path: Path) => [...this.#contents.keys()].some((file) => `${file}/`.startsWith(`${plain(path)}/`)),
      mkdirSync: () => {},
      lstatSync: () => ({ uid: 0, mode: 0o700 }),
      readdirSync: () => [],
      readFileSync: (path: Path, encoding?: BufferEncoding) =>
        encoding === undefined ? this.read(plain(path)) : this.read(plain(path)).toString(encoding),
      statfsSync: (path: string) => {
        const disk = world.disks.get(path);
        if (disk === undefined) throw missing(path);
        return { bsize: 1, bavail: disk.freeBytes, blocks: disk.capacityBytes };
      },
    };
  }

  asyncCalls(owner: Process): object {
    const calls = this.#plainCalls(owner);
    const route =
      (name: string) =>
      (path: Path, ...rest: unknown[]) => {
        const [, directory = '', kind = 'kept'] = /^(.*?)(?:\/(blobs|kept|segment)\b.*)?$/.exec(plain(path)) ?? [];
        const disk = owner.world.disks.get(directory);
        const shard = /\/blobs\/(\d+)(?:\/|$)/.exec(plain(path))?.[1];
        if (disk !== undefined && shard !== undefined)
          return Reflect.get(shardFolderCalls(owner, disk, shard), name)(path, ...rest);
        const folder = kind === 'segment' ? disk?.segments : disk?.[kind as 'blobs' | 'kept'];
        return Reflect.get(disk === undefined ? calls : folderCalls(owner, disk, folder!), name)(path, ...rest);
      };
    const routed = ['mkdir', 'readdir', 'stat', 'readFile', 'rm', 'rename', 'open'];
    return { constants, ...calls, ...Object.fromEntries(routed.map((name) => [name, route(name)])) };
  }

  #plainCalls(owner: Process): object {
    const { readFileSync: read, statfsSync } = this.syncCalls(owner);
    const later = <T>(work: () => T): Promise<T> => owner.later(CALL_MILLIS, work);
    return {
      readFile: (path: Path, encoding?: BufferEncoding) => later(() => read(path, encoding)),
      readdir: () => later(() => []),
      statfs: (path: string) => later(() => statfsSync(path)),
      link: (from: string, to: string) => later(() => this.write(to, this.read(from))),
      stat: (path: string) => later(() => ({ size: this.read(path).length, mode: 0o644 })),
      async chown() {},
      async chmod() {},
      rename: (from: string, to: string) => later(() => this.#contents.set(to, this.read(from)).delete(from)),
      // A simulated journal has no files. It is gone as a whole once its identity is removed.
      rm: (path: string) =>
        later(() =>
          path.endsWith('/IDENTITY') ? owner.world.disks.delete(dirname(path)) : this.#contents.delete(path),
        ),
      open: (path: string) => later(() => this.#open(path)),
      writeFile: async (file: string | { readonly path: string }, content: Content) => {
        const parts: Uint8Array[] = [];
        if (typeof content === 'string' || content instanceof Uint8Array) parts.push(Buffer.from(content));
        else for await (const part of content) parts.push(Buffer.from(part));
        await later(() => this.write(typeof file === 'string' ? file : file.path, Buffer.concat(parts)));
      },
    };
  }

  #open(path: string): object {
    const nothing = async (): Promise<void> => {};
    return { path, sync: nothing, close: nothing };
  }
}
