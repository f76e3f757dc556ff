/** Preloaded into a worker's process. SIGUSR2 then blocks its event loop, as an application's own work could. */
import { isMainThread } from 'node:worker_threads';

/** Several election timeouts. */
export const STALL_MILLIS = 2_000;

if (isMainThread && process.send !== undefined)
  process.on('SIGUSR2', () => {
    const end = performance.now() + STALL_MILLIS;
    while (performance.now() < end);
  });
