/** Background work whose failures cannot go unseen. */
import { PeriodicTask } from '../periodic-task.ts';
import type { Alarms } from './alarms.ts';
import { FAILING_JOB } from './kinds.ts';

/**
 * Calls `poll` until `stop`, with a pause of `millis` before each call. From a call that rejects to the next that resolves,
 * `check` shows `failing-job` with the text `failure`.
 */
export function periodicJob(alarms: Alarms, failure: string, millis: number, poll: () => Promise<void>): PeriodicTask {
  return new PeriodicTask(
    millis,
    () => alarms.attempt(FAILING_JOB, failure, poll),
    () => {},
  );
}
