/** An archive's store in memory. Requests take time, and a put that fails, or whose writer dies, may still arrive. */

import { ScriptoriumError } from '../../../../src/base/errors.ts';
import type { Store } from '../../../../src/ops/archive/store/store.ts';
import type { Process } from './process.ts';

/** The URL of a second store, for exports. Every other URL names the cluster's archive. */
export const EXPORT_URL = '/simulated/export';

export const STORE_FAULTS = ['lose', 'cut', 'damage'] as const;

export class Bucket {
  readonly objects = new Map<string, Buffer>();
  maxDelayMillis = 40;
  /** The share of requests that fail. */
  failing = 0;
  puts = 0;
  /** Called for each request that reads an object. */
  read: (key: string) => void = () => {};
  /** The name of a process whose requests are all refused. */
  forbidden: string | null = null;
  /** True if each process that opens the store finds a folder of its own there. */
  isApart = false;
  readonly #own = new Map<Process, Map<string, Buffer>>();
  /** Called when an object has become visible. */
  stored: (key: string) => void = () => {};

  /** For the checker: it takes no time, and never fails. */
  readonly direct: Store = this.#store(async (work) => work());

  injectFault(key: string, how: (typeof STORE_FAULTS)[number]): void {
    const bytes = Buffer.from(this.objects.get(key)!);
    const middle = bytes.length >> 1;
    bytes[middle]!++;
    if (how === 'lose') this.objects.delete(key);
    else this.objects.set(key, how === 'cut' ? bytes.subarray(0, middle) : bytes);
  }

  storeOf(owner: Process): Store {
    const { world, random } = owner;
    if (this.isApart && !this.#own.has(owner)) this.#own.set(owner, new Map());
    return this.#store(
      <T>(work: () => T, signal?: AbortSignal) =>
        new Promise<T>((resolve, reject) => {
          const fail = (): void => reject(new ScriptoriumError('STORE_FAILED', 'the simulated store fails'));
          if (signal?.aborted === true || owner.name === this.forbidden) return fail();
          const fails = random.chance(this.failing);
          const arrives = !fails || (this.failing < 1 && random.chance(0.5));
          world.schedule.after(random.integer(1, this.maxDelayMillis), () => {
            const result = arrives ? work() : undefined;
            void owner.later(1, () => (fails || signal?.aborted === true ? fail() : resolve(result as T)));
          });
        }),
      this.#own.get(owner),
    );
  }

  #store(request: <T>(work: () => T, signal?: AbortSignal) => Promise<T>, objects = this.objects): Store {
    return {
      url: '/simulated/archive',
      put: (key, parts, signal) => {
        const bytes = Buffer.concat(parts);
        return request(() => {
          this.puts++;
          objects.set(key, bytes);
          this.stored(key);
        }, signal);
      },
      get: (key, { offset, length }, signal) =>
        request(() => {
          this.read(key);
          return objects.has(key) ? Buffer.from(objects.get(key)!.subarray(offset, offset + length)) : null;
        }, signal),
      size: (key, signal) => request(() => objects.get(key)?.length ?? null, signal),
      async *list(folder, startAfter = '', signal) {
        const find = () => [...objects].filter(([key]) => key.startsWith(folder) && key > startAfter);
        const found = (await request(find, signal)).sort(([one], [other]) => (one < other ? -1 : 1));
        for (const [key, { length }] of found) yield { key, bytes: length, writtenMillis: Number.MAX_SAFE_INTEGER };
      },
      folders: async () => [...new Set([...objects.keys()].map((key) => key.split('/')[0]!))],
      delete: (keys, signal) =>
        request(() => {
          for (const key of keys) objects.delete(key);
        }, signal),
      close() {},
    };
  }
}
