/** Work that runs side by side: none of it may outlive a failure, and only so much may be under way at a time. */
import { onAbort } from './abort.ts';

/** Waits until all promises have settled. Resolves with their values, or rejects with the first failure in the list. */
export async function allEnded<T>(promises: readonly Promise<T>[]): Promise<T[]> {
  await Promise.allSettled(promises);
  return await Promise.all(promises);
}

/**
 * Bounds the work that is under way. It begins in the order in which it was asked for.
 * @throws What the work throws.
 */
export class Semaphore {
  #free: number;
  readonly #waiting = new Set<() => void>();

  constructor(permits: number) {
    this.#free = permits;
  }

  /** Whether work would begin at once. */
  get isFree(): boolean {
    return this.#free > 0;
  }

  /**
   * Runs `work` once any permit is free, so the bound may be exceeded by less than one `weight`. If `signal` is aborted before
   * its turn, it never runs.
   */
  async run<T>(weight: number, work: () => Promise<T>, signal?: AbortSignal): Promise<T> {
    signal?.throwIfAborted();
    if (this.#free > 0) this.#free -= weight;
    else await this.#turn(weight, signal);
    try {
      return await work();
    } finally {
      this.#free += weight;
      for (const begin of this.#waiting) {
        if (this.#free <= 0) break;
        begin();
      }
    }
  }

  #turn(weight: number, signal: AbortSignal | undefined): Promise<void> {
    return new Promise((resolve, reject) => {
      const begin = (): void => {
        this.#waiting.delete(begin);
        this.#free -= weight;
        cancel();
        resolve();
      };
      const cancel = onAbort(signal, () => {
        this.#waiting.delete(begin);
        reject(signal?.reason);
      });
      this.#waiting.add(begin);
    });
  }
}
