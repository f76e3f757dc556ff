/**
 * The last calls of a `LogService` that closes. A consumer holds records that no other consumer gets until their
 * deadline. It can give them back only while calls are still accepted, so the service asks it first (`onClose`).
 */
import { setStallAwareTimeout, systemClock } from '../../base/clock.ts';
import { checkArgument, FUNCTION } from '../../base/options.ts';

/** The longest wait for the hooks. If the cluster is unreachable, a longer wait would only delay the program's exit. */
const LAST_CALLS_MILLIS = 1000;

export class CloseHooks {
  readonly #hooks = new Set<() => Promise<unknown>>();
  #running: Promise<void> | null = null;

  /** Registers a hook, and returns a function that removes it. */
  add(hook: () => Promise<unknown>): () => void {
    checkArgument('finish', hook, FUNCTION);
    const own = async (): Promise<unknown> => await hook();
    this.#hooks.add(own);
    return () => void this.#hooks.delete(own);
  }

  /**
   * Calls the hooks once, and resolves when they have ended or their time is up. Never rejects. Returns null if there is
   * no hook, so that the caller can close without waiting for a later tick.
   */
  run(): Promise<void> | null {
    if (this.#running !== null || this.#hooks.size === 0) return this.#running;
    const hooks = [...this.#hooks];
    this.#hooks.clear();
    this.#running = new Promise((resolve) => {
      const cancel = setStallAwareTimeout(systemClock, LAST_CALLS_MILLIS, resolve);
      void Promise.allSettled(hooks.map((hook) => hook())).then(() => {
        cancel();
        resolve();
      });
    });
    return this.#running;
  }
}
