/** Starts a helper thread that loads a state machine, isolated from the flags of the application or the test runner. */
import { Worker } from 'node:worker_threads';

/**
 * Starts a thread without the process's flags, because preloaded modules would only slow it down. The variable of
 * `node --watch` is removed too: with it, Node.js 24 posts a message for each import among the thread's own messages.
 */
export function startThread(file: URL, workerData: unknown): Worker {
  const { WATCH_REPORT_DEPENDENCIES: _, ...env } = process.env;
  return new Worker(file, { workerData, env, execArgv: [] });
}
