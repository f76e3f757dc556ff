/**
 * Ties a long-running read loop (of a consumer, follower or watcher) to the `LogService` that it reads from, which is a
 * client or a node. When that `LogService` shuts down, it aborts the loop and waits for the loop to clean up.
 */

import { onAbort } from '../../../base/abort.ts';
import type { LogService } from '../../../node/client/log-service.ts';

interface Loop {
  /** Aborted when the caller's signal is aborted, when the service begins to stop, or when `end` is called. */
  readonly signal: AbortSignal;
  /** Reports that the loop has finished. A service that is stopping waits for this call. */
  end(): void;
}

/** Registers a loop with `service`. The caller must call `end` on the result when the loop finishes. */
export function beginLoop(service: LogService, signal?: AbortSignal): Loop {
  const own = new AbortController();
  const abort = (): void => own.abort();
  if (signal?.aborted === true) abort();
  const cancel = onAbort(signal, abort);
  const release = service.onStop?.(abort);
  return {
    signal: own.signal,
    end() {
      cancel();
      abort();
      release?.();
    },
  };
}
