/** Starts a thread that loads a state machine beside an application or a test. */
import { Worker } from 'node:worker_threads';

/** Without the process's preloads. Under `--watch`, Node.js 24 would also mix a message for each import into the thread's own. */
export function startThread(file: URL, workerData: unknown): Worker {
  const { WATCH_REPORT_DEPENDENCIES: _, ...env } = process.env;
  return new Worker(file, { workerData, env, execArgv: [] });
}
