/** Starts a helper thread that loads a state machine, isolated from the flags of the application or the test runner. */
import { Worker } from 'node:worker_threads';
import { threadOptions } from '../../../base/thread-options.ts';

/**
 * Starts a thread that inherits neither of these:
 * - The modules that the process preloads, which could change what the machine computes (thread-options.ts).
 * - The environment variable that `node --watch` sets. With it, Node.js 24 posts a message for each import, and those
 *   messages would be mixed with the thread's own.
 */
export function startThread(file: URL, workerData: unknown): Worker {
  const { env: inherited, execArgv } = threadOptions();
  const { WATCH_REPORT_DEPENDENCIES: _, ...env } = inherited;
  return new Worker(file, { workerData, env, execArgv });
}
