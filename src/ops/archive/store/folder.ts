/** A folder as a store. An object gets its name only when it is whole and fsynced. */

import { mkdir, open, opendir, readdir, rename, rm, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { Semaphore } from '../../../base/concurrency.ts';
import { randomHex } from '../../../base/random.ts';
import { syncFolderIfSupported } from '../../../storage/blobs/new-file.ts';
import { FileWriter } from './file-writer.ts';
import { type Deadline, Requests, type Verb } from './requests.ts';
import { type ByteRange, type Store, type StoredObject, type StoreOptions, UNFINISHED } from './store.ts';

const NAMES_PER_READ = 256;
/** Each takes a turn of the event loop. On a busy worker a long page misses its deadline, and keeps other requests waiting. */
const PAGE_KEYS = 16;
/** A directory has no order, so all its names pass by for each so many that are kept in memory. */
const PASS_KEYS = 500_000;

export class FolderStore implements Store {
  readonly url: string;
  readonly #requests: Requests;
  readonly #files = new FileWriter();
  /** Directories whose own names are known to be durable. */
  readonly #durable = new Set<string>();

  constructor(path: string, options: StoreOptions) {
    this.url = path;
    this.#requests = new Requests(path, options);
  }

  put(key: string, parts: readonly Uint8Array[], signal?: AbortSignal): Promise<void> {
    return this.#run('write', key, signal, async (deadline) => {
      const bytes = parts.length === 1 ? parts[0]! : Buffer.concat(parts);
      deadline.allow(bytes.length);
      const path = join(this.url, key);
      const beside = `${path}.${randomHex(8)}${UNFINISHED}`;
      await this.#makeDirectory(dirname(path));
      try {
        await this.#files.write(beside, bytes, deadline.signal);
        await rename(beside, path);
      } catch (error) {
        await rm(beside, { force: true }).catch(() => {});
        throw error;
      }
      await syncFolderIfSupported(dirname(path));
    });
  }

  get(key: string, { offset, length }: ByteRange, signal?: AbortSignal): Promise<Uint8Array | null> {
    return this.#run('read', key, signal, async (deadline) => {
      await using file = await open(join(this.url, key)).catch(nullIfMissing);
      if (file === null) return null;
      const bytes = Buffer.allocUnsafe(Math.max(0, Math.min(length, (await file.stat()).size - offset)));
      deadline.allow(bytes.length);
      let end = 0;
      while (end < bytes.length) {
        const { bytesRead } = await file.read(bytes, end, bytes.length - end, offset + end);
        if (bytesRead === 0) break;
        end += bytesRead;
      }
      return bytes.subarray(0, end);
    });
  }

  size(key: string, signal?: AbortSignal): Promise<number | null> {
    return this.#run('read', key, signal, () => stat(join(this.url, key)).then(({ size }) => size, nullIfMissing));
  }

  async *list(folder: string, startAfter = '', signal?: AbortSignal): AsyncGenerator<StoredObject, void> {
    for (let after: string | undefined = startAfter; after !== undefined; ) {
      const keys = await this.#lowestKeys(folder, after, signal);
      yield* this.#described(folder, keys, signal);
      after = keys[PASS_KEYS - 1];
    }
  }

  #lowestKeys(folder: string, after: string, signal?: AbortSignal): Promise<string[]> {
    return this.#run('list', folder, signal, async (deadline) => {
      const directory = await opendir(join(this.url, folder), { bufferSize: NAMES_PER_READ }).catch(nullIfMissing);
      let keys: string[] = [];
      for await (const { name } of directory ?? []) {
        deadline.signal.throwIfAborted();
        deadline.allow(name.length);
        if (folder + name > after && keys.push(folder + name) === 2 * PASS_KEYS) keys = keys.sort().slice(0, PASS_KEYS);
      }
      return keys.sort().slice(0, PASS_KEYS);
    });
  }

  async *#described(folder: string, keys: readonly string[], signal?: AbortSignal): AsyncGenerator<StoredObject, void> {
    for (let start = 0; start < keys.length; start += PAGE_KEYS) {
      yield* await this.#run('list', folder, signal, async () => {
        const page: StoredObject[] = [];
        for (const key of keys.slice(start, start + PAGE_KEYS)) {
          const file = await stat(join(this.url, key)).catch(nullIfMissing);
          if (file?.isFile()) page.push({ key, bytes: file.size, writtenMillis: Math.floor(file.mtimeMs) });
        }
        return page;
      });
    }
  }

  folders(signal?: AbortSignal): Promise<string[]> {
    return this.#run('list', '', signal, async () => {
      const entries = (await readdir(this.url, { withFileTypes: true }).catch(nullIfMissing)) ?? [];
      return entries.flatMap((entry) => (entry.isFile() ? [] : [entry.name])).sort();
    });
  }

  async delete(keys: readonly string[], signal?: AbortSignal): Promise<void> {
    for (const key of keys) await this.#run('delete', key, signal, () => rm(join(this.url, key), { force: true }));
    // Callers delete in steps, and a crash must not undo an earlier step while it keeps a later one.
    for (const folder of new Set(keys.map((key) => dirname(key))))
      await this.#run('delete', folder, signal, () =>
        syncFolderIfSupported(join(this.url, folder)).catch(nullIfMissing),
      );
  }

  close(): void {
    this.#requests.close();
  }

  #run<T>(verb: Verb, key: string, signal: AbortSignal | undefined, work: (deadline: Deadline) => Promise<T>) {
    return this.#requests.run(verb, key, signal, (deadline) =>
      semaphoreOf(this.url).run(1, () => work(deadline), deadline.signal),
    );
  }

  /** Another writer may have made the directories and not yet synced their names, so each writer syncs them once. */
  async #makeDirectory(path: string): Promise<void> {
    // What was there is never made again: the share is unmounted then, and objects would go to the disk below it.
    if (this.#durable.has(path)) return;
    const [known] = this.#durable;
    if (known !== undefined) await stat(known);
    const firstMade = await mkdir(path, { recursive: true });
    const top = firstMade !== undefined && firstMade.length <= this.url.length ? dirname(firstMade) : this.url;
    for (let directory = path; directory.length > top.length; directory = dirname(directory))
      await syncFolderIfSupported(dirname(directory));
    this.#durable.add(path);
  }
}

function nullIfMissing(error: NodeJS.ErrnoException): null {
  if (error.code === 'ENOENT') return null;
  throw error;
}

/**
 * A call to a share that hangs cannot be cancelled, and keeps one of the four threads with which Node.js also looks up names.
 * Without a limit, a few retries would take them all.
 */
const MAX_CALLS = 2;
const semaphores = new Map<string, Semaphore>();

/** Shared by all stores of a folder, since closing one does not free its threads. */
function semaphoreOf(folder: string): Semaphore {
  if (!semaphores.has(folder)) semaphores.set(folder, new Semaphore(MAX_CALLS));
  return semaphores.get(folder)!;
}
