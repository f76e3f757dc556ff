/**
 * Ties a long-running read loop (of a consumer, follower or watcher) to the `LogService` that it reads from, which is a
 * client or a node. When that `LogService` shuts down, it aborts the loop and waits for the loop to clean up.
 */

import { onAbort } from '../../../base/abort.ts';
import type { LogService } from '../../../node/client/log-service.ts';

interface Loop {
  /** Aborted when one of the caller's signals is aborted, when the service begins to stop, or when `end` is called. */
  readonly signal: AbortSignal;
  /** Reports that the loop has finished. A service that is stopping waits for this call. */
  end(): void;
}

/** Registers a loop with `service`. The caller must call `end` on the result when the loop finishes. */
export function beginLoop(service: LogService, ...signals: (AbortSignal | undefined)[]): Loop {
  const own = new AbortController();
  const abort = (): void => own.abort();
  if (signals.some((signal) => signal?.aborted === true)) abort();
  const cancels = signals.map((signal) => onAbort(signal, abort));
  const release = service.onStop?.(abort);
  return {
    signal: own.signal,
    end() {
      for (const cancel of cancels) cancel();
      abort();
      release?.();
    },
  };
}

/**
 * Yields the items of a loop, until one of `signals` is aborted or the service stops.
 * @param itemsUntil Yields the items. It gets a separate signal, which is also aborted when this generator ends.
 * @param closed Ends the iteration too. A service that stops then does not wait for the body of the caller's loop.
 */
export async function* looping<Item>(
  service: LogService,
  signals: readonly (AbortSignal | undefined)[],
  itemsUntil: (signal: AbortSignal) => AsyncIterable<Item>,
  closed?: AbortSignal,
): AsyncGenerator<Item, void, undefined> {
  if ([...signals, closed].some((signal) => signal?.aborted === true)) return;
  const loop = beginLoop(service, ...signals);
  const ignoreClose = onAbort(closed, loop.end);
  try {
    for await (const item of itemsUntil(loop.signal)) {
      if (loop.signal.aborted) return;
      yield item;
    }
  } catch (error) {
    if (!loop.signal.aborted) throw error;
  } finally {
    ignoreClose();
    loop.end();
  }
}
