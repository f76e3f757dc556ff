/** Tells `LeaderZone` how the other workers are, and transfers leadership when it says so. */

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
  const successor = (it: WorkerStatus): Successor => ({
    incarnation: it.incarnation,
    zone: it.zone,
    leaderZone: it.leaderZone,
    isFit:
      it.notReady === null &&
      computesAlike(worker.host, it) &&
      !isFull(it.memory) &&
      isVoteQuorum(driver.core.configuration.configuration, (storageUuid) => reaches(it, storageUuid)),
  });
  const poll = async (): Promise<void> => {
    const statuses = (await peers.workers(learners())).map(({ status }) => status);
    const chosen = preference.observe(statuses.map(successor), systemClock.now());
    if (chosen === null) return;
    const to = statuses.find(({ incarnation }) => incarnation === chosen)?.workerId;
    log.info({ to, leaderZone }, 'transferring leadership into the preferred zone');
    await worker.transferLeadership(chosen);
  };
  return periodicJob(alarms, 'it cannot move the lead into the preferred zone', POLL_MILLIS, poll);
}
