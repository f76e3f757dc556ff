/** Lends a worker to the job that fires the timers of a typed state machine. */

import { type TimerHost, TimerJob } from '../../../apps/typed/timers/job.ts';
import { systemClock } from '../../../base/clock.ts';
import type { TimerFigures } from '../../../core/types.ts';
import type { MachineHost } from '../../machine/host.ts';
import type { RunningWorker } from '../running-worker.ts';

export function startTimerJob({ options, driver }: RunningWorker, thread: MachineHost): TimerJob {
  let figures: TimerFigures | null = null;
  const host: TimerHost = {
    service: options.service,
    timers: () => figures,
    leads: () => driver.core.role === 'leader',
    loggedMillis: () => options.loggedClock.now(),
    memoryShare: () => thread.memory?.share ?? 0,
  };
  const job = new TimerJob(host, systemClock);
  thread.timersReported = (reported) => {
    figures = reported;
    job.schedule();
  };
  return job;
}
