/** Helpers for concurrent asynchronous work: waiting until all of it has ended, and limiting how much runs at once. */
import { onAbort } from './abort.ts';

/** Waits until all promises have settled. Resolves with their values, or rejects with the first failure in the list. */
export async function allEnded<T>(promises: readonly Promise<T>[]): Promise<T[]> {
  await Promise.allSettled(promises);
  return await Promise.all(promises);
}

/** Work that waits for a permit. The waiters form a linked list, so that a long queue costs no more for each. */
interface Waiter {
  /** Null if the wait was aborted. */
  admit: (() => void) | null;
  next: Waiter | null;
}

/**
 * A weighted semaphore, which limits how much work runs at once. Waiting work starts in the order of the calls.
 * @throws `run` rethrows the error of its work.
 */
export class Semaphore {
  readonly #permits: number;
  #free: number;
  #waiting = 0;
  #first: Waiter | null = null;
  #last: Waiter | null = null;
  /** The callers of `idle`. */
  readonly #awaitingIdle: (() => void)[] = [];

  constructor(permits: number) {
    this.#permits = permits;
    this.#free = permits;
  }

  /** True if `run` would start its work without waiting. */
  get isFree(): boolean {
    return this.#free > 0 && this.#waiting === 0;
  }

  /** How many calls of `run` have not started their work yet. */
  get waiting(): number {
    return this.#waiting;
  }

  /**
   * Runs `work`, and holds `weight` permits until it ends. The work starts as soon as at least one permit is free, so
   * the limit may be exceeded by up to `weight - 1`. If `signal` is aborted before the work starts, the call rejects
   * and the work never runs.
   */
  async run<T>(weight: number, work: () => Promise<T>, signal?: AbortSignal): Promise<T> {
    signal?.throwIfAborted();
    if (this.isFree) this.#free -= weight;
    else {
      // A call counts as waiting until it resumes, so that no new call overtakes it in between.
      this.#waiting += 1;
      try {
        await this.#turn(weight, signal);
      } finally {
        this.#waiting -= 1;
        this.#reportIdle(); // the wait may have been aborted
      }
    }
    try {
      return await work();
    } finally {
      this.#free += weight;
      this.#admitWaiters();
      this.#reportIdle();
    }
  }

  /** Resolves when no work runs or waits. Work that is added meanwhile is awaited too. */
  idle(): Promise<void> {
    return new Promise((resolve) => {
      this.#awaitingIdle.push(resolve);
      this.#reportIdle();
    });
  }

  #reportIdle(): void {
    if (this.#awaitingIdle.length === 0 || this.#free < this.#permits || this.#waiting > 0) return;
    for (const resolve of this.#awaitingIdle.splice(0)) resolve();
  }

  #turn(weight: number, signal: AbortSignal | undefined): Promise<void> {
    return new Promise((resolve, reject) => {
      const admit = (): void => {
        this.#free -= weight;
        cancel();
        resolve();
      };
      const waiter: Waiter = { admit, next: null };
      const cancel = onAbort(signal, () => {
        waiter.admit = null;
        reject(signal?.reason);
      });
      if (this.#last === null) this.#first = waiter;
      else this.#last.next = waiter;
      this.#last = waiter;
      this.#admitWaiters();
    });
  }

  #admitWaiters(): void {
    while (this.#first !== null && this.#free > 0) {
      const { admit, next } = this.#first;
      this.#first = next;
      admit?.();
    }
    if (this.#first === null) this.#last = null;
  }
}
