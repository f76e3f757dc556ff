/**
 * Limits how many calls use a folder at once. A call to a share that hangs cannot be cancelled, and keeps one of the four threads
 * with which Node.js also looks up names. Without a limit, a few retries would take them all.
 */

const PERMITS = 2;

export class FolderSemaphore {
  static readonly #byFolder = new Map<string, FolderSemaphore>();
  #free = PERMITS;
  readonly #waiting = new Set<() => void>();

  /** Shared by all stores of this folder, since closing one does not free its threads. */
  static of(folder: string): FolderSemaphore {
    if (!FolderSemaphore.#byFolder.has(folder)) FolderSemaphore.#byFolder.set(folder, new FolderSemaphore());
    return FolderSemaphore.#byFolder.get(folder)!;
  }

  /** `work` must make one call at a time. If `signal` is aborted before its turn, it never runs. */
  async run<T>(signal: AbortSignal, work: () => Promise<T>): Promise<T> {
    if (this.#free > 0) this.#free -= 1;
    else await this.#turn(signal);
    try {
      return await work();
    } finally {
      const [next] = this.#waiting;
      if (next === undefined) this.#free += 1;
      else {
        this.#waiting.delete(next);
        next();
      }
    }
  }

  #turn(signal: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#waiting.add(resolve);
      signal.addEventListener('abort', () => this.#waiting.delete(resolve) && reject(signal.reason));
    });
  }
}
