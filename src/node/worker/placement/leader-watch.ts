/**
 * Moves the leadership to where it belongs: into the preferred zone (the option `leaderZone`), and in any shard but
 * shard 0, to the shard's preferred worker. While this worker leads, it polls the statuses of the other workers. From
 * these, the core's `LeaderPlacement` decides when to transfer the leadership, and to which worker.
 *
 * A cluster may have 64 leaders. So a leader that is where it belongs asks nobody until a worker comes or goes.
 */

import { periodicJob } from '../../../base/alarms/periodic-job.ts';
import { systemClock } from '../../../base/clock.ts';
import type { PeriodicTask } from '../../../base/periodic-task.ts';
import { isVoteQuorum } from '../../../core/quorum.ts';
import { LeaderPlacement, type Successor } from '../../../core/worker/leader-placement.ts';
import { hostAndPort } from '../../../net/address.ts';
import { advertisedBy } from '../../../net/rpc/server-options.ts';
import type { PeerAnswer } from '../../../net/rpc/status-queries.ts';
import { isFull } from '../../../net/status/memory-full.ts';
import type { WorkerStatus } from '../../../net/status/status.ts';
import { reaches } from '../../../net/status/zones.ts';
import { computesAlike } from '../replay/node-version.ts';
import type { RunningWorker } from '../running-worker.ts';

const POLL_MILLIS = 1000;
/** The longest pause between two polls of a shard's leader that only waits for other workers to become fit. */
const MAX_PAUSE_MILLIS = 10_000;

export function watchLeaderPlacement(worker: RunningWorker, shard: number): PeriodicTask {
  const { options, driver, peers, learners, alarms } = worker;
  const { log, zone, leaderZone } = options;
  const placement = new LeaderPlacement({ zone, leaderZone, address: hostAndPort(advertisedBy(options)) }, shard);
  const successor = ({ address, status }: PeerAnswer<WorkerStatus>): Successor => ({
    incarnation: status.incarnation,
    address: hostAndPort(address),
    zone: status.zone,
    leaderZone: status.leaderZone,
    isFit:
      status.notReady === null &&
      computesAlike(worker.host, status) &&
      !isFull(status.memory) &&
      isVoteQuorum(driver.core.configuration.configuration, (storageUuid) => reaches(status, storageUuid)),
  });
  const where = shard === 0 ? 'into the preferred zone' : "to the shard's preferred worker";
  let known = { term: 0, workers: '', since: 0 };
  let pollAt = 0;
  const poll = async (): Promise<void> => {
    const { role, term } = driver.core;
    if (role !== 'leader' || term !== known.term) placement.forgetWorkers();
    if (role !== 'leader') return;
    const addresses = learners();
    const workers = addresses.toSorted().join();
    const now = systemClock.now();
    if (term !== known.term || workers !== known.workers) known = { term, workers, since: now };
    else if (now < pollAt) return;
    const answers = await peers.workers(addresses);
    const chosen = placement.observe(answers.map(successor), systemClock.now());
    if (placement.isSettled && answers.length === addresses.length) pollAt = Number.POSITIVE_INFINITY;
    else if (shard === 0 || placement.hasSuccessor) pollAt = now;
    else pollAt = now + Math.min(MAX_PAUSE_MILLIS, (now - known.since) / 4);
    if (chosen === null) return;
    const to = answers.find(({ status }) => status.incarnation === chosen)?.status.workerId;
    log.info({ to, leaderZone }, `transferring leadership ${where}`);
    await worker.transferLeadership(chosen);
  };
  return periodicJob(alarms, `the worker cannot move the leadership ${where}`, POLL_MILLIS, poll, {
    wakeups: options.wakeups,
    isAllowed: () => driver.core.role !== 'leader' || pollAt === Number.POSITIVE_INFINITY,
  });
}
