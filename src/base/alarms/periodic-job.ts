/** Runs a periodic background job, and raises an alarm while the job fails. */
import { PeriodicTask, type Rest } from '../periodic-task.ts';
import type { Alarms } from './alarms.ts';
import { FAILING_JOB } from './kinds.ts';

/**
 * Calls `poll` repeatedly, with a pause of at most `millis` before each call, until the returned task is stopped. When a
 * call rejects, the alarm `failing-job` is raised with the message `failure`. The next successful call clears the alarm.
 * `rest` lets the job pause for longer while the server is idle.
 */
export function periodicJob(
  alarms: Alarms,
  failure: string,
  millis: number,
  poll: () => Promise<void>,
  rest?: Rest,
): PeriodicTask {
  return new PeriodicTask(
    millis,
    () => alarms.attempt(FAILING_JOB, failure, poll),
    () => {},
    { rest },
  );
}
