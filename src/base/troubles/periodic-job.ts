/** Background work whose failures cannot go unseen. */
import { PeriodicTask } from '../periodic-task.ts';
import { FAILING_JOB } from './kinds.ts';
import type { Troubles } from './troubles.ts';

/**
 * Calls `poll` until `stop`, with a pause of `millis` before each call. From a call that rejects to the next that resolves,
 * `check` shows `failing-job` with the text `failure`.
 * @example periodicJob(worker.troubles, 'mail cannot be sent', 1000, async () => {}).stop();
 * @throws Never.
 */
export function periodicJob(
  troubles: Troubles,
  failure: string,
  millis: number,
  poll: () => Promise<void>,
): PeriodicTask {
  return new PeriodicTask(
    millis,
    () => troubles.attempt(FAILING_JOB, failure, poll),
    () => {},
  );
}
