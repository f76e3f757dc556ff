/** Runs a periodic background job, and raises an alarm while the job fails. */
import { PeriodicTask } from '../periodic-task.ts';
import type { Alarms } from './alarms.ts';
import { FAILING_JOB } from './kinds.ts';

/**
 * Calls `poll` repeatedly, with a pause of `millis` before each call, until the returned task is stopped. When a call
 * rejects, the alarm `failing-job` is raised with the message `failure`. The next successful call clears the alarm.
 */
export function periodicJob(alarms: Alarms, failure: string, millis: number, poll: () => Promise<void>): PeriodicTask {
  return new PeriodicTask(
    millis,
    () => alarms.attempt(FAILING_JOB, failure, poll),
    () => {},
  );
}
