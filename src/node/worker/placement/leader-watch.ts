/**
 * Moves the leadership into the preferred zone (the option `leaderZone`). This job runs only on workers outside that
 * zone. While such a worker leads, it polls the statuses of the other workers. From these, the core's `LeaderZone`
 * decides when to transfer the leadership, and to which worker.
 */

import { periodicJob } from '../../../base/alarms/periodic-job.ts';
import { systemClock } from '../../../base/clock.ts';
import type { PeriodicTask } from '../../../base/periodic-task.ts';
import { isVoteQuorum } from '../../../core/quorum.ts';
import { LeaderZone, type Successor } from '../../../core/worker/leader-zone.ts';
import { isFull } from '../../../net/status/memory-full.ts';
import type { WorkerStatus } from '../../../net/status/status.ts';
import { reaches } from '../../../net/status/zones.ts';
import { computesAlike } from '../replay/node-version.ts';
import type { RunningWorker } from '../running-worker.ts';

const POLL_MILLIS = 1000;

export function watchLeaderZone(worker: RunningWorker): PeriodicTask {
  const { options, driver, peers, learners, alarms } = worker;
  const { log, leaderZone } = options;
  const preference = new LeaderZone(options);
  const successor = (status: WorkerStatus): Successor => ({
    incarnation: status.incarnation,
    zone: status.zone,
    leaderZone: status.leaderZone,
    isFit:
      status.notReady === null &&
      computesAlike(worker.host, status) &&
      !isFull(status.memory) &&
      isVoteQuorum(driver.core.configuration.configuration, (storageUuid) => reaches(status, storageUuid)),
  });
  const poll = async (): Promise<void> => {
    const statuses = (await peers.workers(learners())).map(({ status }) => status);
    const chosen = preference.observe(statuses.map(successor), systemClock.now());
    if (chosen === null) return;
    const to = statuses.find(({ incarnation }) => incarnation === chosen)?.workerId;
    log.info({ to, leaderZone }, 'transferring leadership into the preferred zone');
    await worker.transferLeadership(chosen);
  };
  return periodicJob(alarms, 'the worker cannot move the leadership into the preferred zone', POLL_MILLIS, poll);
}
