/** Helpers for calls that wait for a log. An abort signal ends the wait, but does not undo an append. */
import { ScriptoriumError } from '../base/errors.ts';

export class WaitingReaders {
  readonly #wakers = new Set<() => void>();

  /** Resolves when the log changes or `signal` is aborted. The caller must check which of the two happened. */
  wait(signal: AbortSignal | undefined): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        this.#wakers.delete(wake);
        signal?.removeEventListener('abort', wake);
        resolve();
      };
      this.#wakers.add(wake);
      signal?.addEventListener('abort', wake);
    });
  }

  wake(): void {
    if (this.#wakers.size === 0) return;
    for (const wake of [...this.#wakers]) wake();
  }
}

export function orAborted<T>(promise: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  if (signal === undefined) return promise;
  return new Promise((resolve, reject) => {
    const abort = (): void => {
      const message = 'the caller stopped waiting; the append may still become durable';
      reject(new ScriptoriumError('ABORTED', message, { cause: signal.reason }));
    };
    signal.addEventListener('abort', abort, { once: true });
    promise.then(resolve, reject).finally(() => signal.removeEventListener('abort', abort));
  });
}
