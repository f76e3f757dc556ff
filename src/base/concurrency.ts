/** Helpers for concurrent asynchronous work: waiting until all of it has ended, and limiting how much runs at once. */
import { onAbort } from './abort.ts';

/** Waits until all promises have settled. Resolves with their values, or rejects with the first failure in the list. */
export async function allEnded<T>(promises: readonly Promise<T>[]): Promise<T[]> {
  await Promise.allSettled(promises);
  return await Promise.all(promises);
}

/**
 * A weighted semaphore, which limits how much work runs at once. Waiting work starts in the order of the calls.
 * @throws `run` rethrows the error of its work.
 */
export class Semaphore {
  #free: number;
  readonly #waiting = new Set<() => void>();

  constructor(permits: number) {
    this.#free = permits;
  }

  /** True if `run` would start its work without waiting. */
  get isFree(): boolean {
    return this.#free > 0;
  }

  /**
   * Runs `work`, and holds `weight` permits until it ends. The work starts as soon as at least one permit is free, so
   * the limit may be exceeded by up to `weight - 1`. If `signal` is aborted before the work starts, the call rejects
   * and the work never runs.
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
