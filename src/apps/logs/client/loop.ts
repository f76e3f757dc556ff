/** What a consumer, follower or watcher needs to end in good order. */

import { onAbort } from '../../../base/abort.ts';
import type { LogService } from '../../../node/client/log-service.ts';

interface Loop {
  /** Aborted with the caller's signal, when the service begins to stop, and by `end`. */
  readonly signal: AbortSignal;
  /** A service that stops waits for this. */
  end(): void;
}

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
