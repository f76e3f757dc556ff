/** Starts a helper thread that loads a state machine, isolated from the flags of the application or the test runner. */
import { Worker } from 'node:worker_threads';

/**
 * Starts a thread that inherits neither of these:
 * - The process's Node.js flags. They may preload modules, which would only slow the thread down.
 * - The environment variable that `node --watch` sets. With it, Node.js 24 posts a message for each import, and those
 *   messages would be mixed with the thread's own.
 */
export function startThread(file: URL, workerData: unknown): Worker {
  const { WATCH_REPORT_DEPENDENCIES: _, ...env } = process.env;
  return new Worker(file, { workerData, env, execArgv: [] });
}
