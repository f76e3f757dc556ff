/**
 * Makes sure that a process under pm2 does not stay alive without its node.
 *
 * Node.js ends a process that leaves a rejection unhandled. So when `startNode` rejects, a supervisor sees the exit and
 * starts the process again. But pm2 installs a handler that only logs the rejection, and its channel keeps the process
 * alive. pm2 would show a process without a node as online. A later failure of the node needs no such help: the event
 * `error` without a listener is an uncaught exception, and pm2 lets those end the process.
 */
import { withCauses } from '../base/causes.ts';

/** pm2 writes its log files asynchronously, so the process waits this long before it exits. */
const FLUSH_MILLIS = 100;

const failures = new WeakSet<object>();
let isWatching = false;

function exitIfFailure(thrown: unknown): void {
  for (const error of withCauses(thrown))
    if (error instanceof Error && failures.has(error)) setTimeout(() => process.exit(1), FLUSH_MILLIS);
}

/** Under pm2, ends the process with code 1 if the application leaves a rejection with `error` unhandled. */
export function exitIfUnhandled(error: unknown): void {
  if (process.env.pm_id === undefined || !(error instanceof Error)) return;
  failures.add(error);
  if (isWatching) return;
  isWatching = true;
  // Without any listener, Node.js ends the process by itself. Adding the first listener would switch that off.
  if (process.listenerCount('unhandledRejection') > 0) process.on('unhandledRejection', exitIfFailure);
}
