/**
 * Implements an archive's `Store` on a local folder or a network share, with one file for each object. A file is
 * written under a temporary name and renamed after its fsync, so readers never see a partly written object.
 */

import { mkdir, open, opendir, readdir, rename, rm, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { Semaphore } from '../../../base/concurrency.ts';
import { randomHex } from '../../../base/random.ts';
import { syncFolderIfSupported } from '../../../storage/sync-file.ts';
import { FileWriter } from './file-writer.ts';
import { type Deadline, Requests, type Verb } from './requests.ts';
import { type ByteRange, type Store, type StoredObject, type StoreOptions, UNFINISHED } from './store.ts';

const NAMES_PER_READ = 256;
/**
 * How many files a listing passes to `stat` under one deadline. The number is small so that a busy worker can meet the
 * deadline: each `stat` takes a turn of the event loop.
 */
const PAGE_KEYS = 16;
/**
 * A listing works in passes, to bound its memory. Each pass returns the lowest keys that are not yet listed, at most
 * this many. Directories are unordered, so each pass must read all names.
 */
const PASS_KEYS = 500_000;

export class FolderStore implements Store {
  readonly url: string;
  readonly #requests: Requests;
  readonly #files = new FileWriter();
  /** The directories that this store has created or found, and whose entries in their parents it has fsynced. */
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
      const temporary = `${path}.${randomHex(8)}${UNFINISHED}`;
      await this.#makeDirectory(dirname(path));
      try {
        await this.#files.write(temporary, bytes, deadline.signal);
        await rename(temporary, path);
      } catch (error) {
        await rm(temporary, { force: true }).catch(() => {});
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
      yield* this.#statAll(folder, keys, signal);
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

  async *#statAll(folder: string, keys: readonly string[], signal?: AbortSignal): AsyncGenerator<StoredObject, void> {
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
    // Make the deletions durable now. Callers delete objects in an order that keeps the archive consistent. Without the
    // fsync, a crash could undo these deletions but keep those of a later call.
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

  /**
   * Creates a directory durably. The parents are fsynced even if the directory exists, because the process that created
   * it may not have fsynced them.
   */
  async #makeDirectory(path: string): Promise<void> {
    // If a network share is unmounted, its directories vanish, and `mkdir` would recreate them on the local disk. So
    // never create a known directory again. Before creating a new one, check that a known directory still exists.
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
 * The maximum number of concurrent file operations on one folder. A call to a hung network share cannot be cancelled,
 * and blocks one of the four pool threads that Node.js also needs for DNS lookups. Without a limit, a few retries would
 * block all four threads.
 */
const MAX_CALLS = 2;
const semaphores = new Map<string, Semaphore>();

/**
 * Returns the semaphore that all stores on a folder share. It must outlive a store, because the threads that a store
 * has blocked stay blocked after the store is closed.
 */
function semaphoreOf(folder: string): Semaphore {
  if (!semaphores.has(folder)) semaphores.set(folder, new Semaphore(MAX_CALLS));
  return semaphores.get(folder)!;
}
