/**
 * Rules of the health checker (checker.ts) for serving clients: whether there is a quorum and a leader, whether the
 * intended code runs, and whether another worker could take over.
 */

import { type Alarm, CLUSTER, shown } from '../../../base/alarms/alarms.ts';
import { LOST_QUORUM } from '../../../base/alarms/kinds.ts';
import { formatBytes, formatShare, formatSpan } from '../../../base/format.ts';
import type { MemoryUse } from '../../../core/types.ts';
import { electableAmong } from '../../../net/rpc/status-queries.ts';
import { isFull } from '../../../net/status/memory-full.ts';
import { alarmsOf } from '../../../net/status/service-checks.ts';
import type { WorkerStatus } from '../../../net/status/status.ts';
import { canStore } from '../monitor/cluster-status.ts';
import { about, type ClusterFacts, codeOf, idOf, leaderIn, scribesIn, serversIn } from './facts.ts';
import { alarm } from './kinds.ts';

/** A worker that has been gone for this long is assumed to have been removed on purpose. */
const GONE_MILLIS = 10 * 60_000;

const describeMemory = ({ share, limitBytes }: MemoryUse): string =>
  `the state needs ${formatShare(share)} of the ${formatBytes(limitBytes)} that it may take`;

function checkLeader(leader: WorkerStatus): readonly Alarm[] {
  const { memory, deploy } = leader;
  const found: Alarm[] = [];
  if (isFull(memory)) found.push(alarm('full-memory', { ...about(leader), message: describeMemory(memory) }));
  if (deploy?.refusal != null) {
    const message = `the code ${deploy.wanted.slice(0, 6)} was not deployed`;
    found.push(alarm('refused-deploy', { subject: CLUSTER, message, detail: deploy.refusal }));
  }
  return found;
}

/**
 * Reports a worker that is halted or not ready. `isServing` is false if the cluster has no leader or no quorum. No
 * worker can be ready then, and another alarm names the cause, so only a halted worker is reported.
 */
function checkWorker(worker: WorkerStatus, isServing: boolean): readonly Alarm[] {
  const { haltedAt, missing, notReady } = worker;
  const halted = { ...about(worker), state: 'halted' };
  if (haltedAt !== null)
    return [alarm('halted-log', { ...halted, message: `no scribe that answers can read entry ${haltedAt}` })];
  if (missing !== null)
    return [alarm('halted-log', { ...halted, message: 'committed entries are missing on the scribes that answer' })];
  if (notReady === null || !isServing) return [];
  const code = codeOf(notReady);
  const message = `it cannot serve: ${code}`;
  const detail = notReady.startsWith(`${code}: `) ? notReady.slice(`${code}: `.length) : notReady;
  return [alarm('worker-not-ready', { ...about(worker), state: 'not ready', message, detail })];
}

/**
 * Reports each process that has yet to start the workers of its named machines. A shard does not know a worker until
 * that worker connects, so the shard itself looks healthy, and a rollout could go on to stop its last running worker.
 */
function checkAwaitedShards(facts: ClusterFacts): readonly Alarm[] {
  // A node's scribe and worker have the same id and report the same shards, so each id gets one alarm.
  const found = new Map<string, Alarm>();
  for (const server of serversIn(facts)) {
    const { awaitedShards: labels } = server;
    if (!Array.isArray(labels) || labels.length === 0) continue;
    const subject = `worker ${idOf(server)}`;
    const others = labels.length > 1 ? ` and ${labels.length - 1} more` : '';
    const message = `it does not yet serve the shard ${shown(labels[0])}${others}`;
    found.set(idOf(server), alarm('worker-not-ready', { subject, server: subject, state: 'not ready', message }));
  }
  // `checkWorker` has already reported the workers that cannot serve shard 0 either.
  for (const { workerId, notReady } of facts.cluster.workers) if (notReady !== null) found.delete(workerId);
  return [...found.values()];
}

/**
 * Reports that only one worker is left. The cluster's configuration does not list workers. So the only evidence of a
 * missing worker is a recent `lost` event in the remaining worker's status, which records a broken link.
 */
function checkStandby({ cluster: { workers, unreachableWorkers } }: ClusterFacts): readonly Alarm[] {
  const [last, ...standbys] = electableAmong(workers);
  if (last === undefined || standbys.length > 0 || unreachableWorkers.length > 0) return [];
  const lost = last.history.events.findLast(({ kind, detail }) => kind === 'lost' && detail === 'worker');
  if (lost === undefined || lost.ageMillis >= GONE_MILLIS) return [];
  const message = `worker ${lost.who} has been gone for ${formatSpan(lost.ageMillis)}, and only ${last.workerId} is left`;
  return [alarm('last-worker', { subject: CLUSTER, message })];
}

export function checkServing(facts: ClusterFacts): readonly Alarm[] {
  const { workers, scribes, quorum } = facts.cluster;
  const leader = leaderIn(facts);
  // If the disks of a quorum are lost, the remedies of `no-quorum` and `no-leader` would not help.
  const isLost = scribesIn(facts).some((scribe) => alarmsOf(scribe).some(({ code }) => code === LOST_QUORUM.code));
  if (isLost && !quorum) return [];
  const found: Alarm[] = [];
  if (!quorum) {
    const sound = scribesIn(facts).filter((scribe) => canStore(scribe, leader)).length;
    found.push(
      alarm('no-quorum', { subject: CLUSTER, message: `only ${sound} of ${scribes.length} scribes can store entries` }),
    );
  }
  found.push(...workers.flatMap((worker) => checkWorker(worker, leader !== null && quorum)));
  if (leader !== null && quorum) found.push(...checkAwaitedShards(facts));
  if (leader !== null) found.push(...checkLeader(leader));
  else
    found.push(
      alarm('no-leader', { subject: CLUSTER, message: `no worker ${workers.length > 0 ? 'leads' : 'answers'}` }),
    );
  const withoutLease = scribesIn(facts).flatMap((scribe) => (scribe.maxLeaseMillis === 0 ? scribe.scribeId : []));
  if (leader !== null && leader.lease.millis > 0 && !leader.lease.held && withoutLease.length > 0)
    found.push(
      alarm('no-lease', { subject: CLUSTER, message: `the leader gets no lease from ${withoutLease.join(', ')}` }),
    );
  for (const worker of workers)
    if (leader !== null && !isFull(leader.memory) && isFull(worker.memory))
      found.push(alarm('full-standby', { ...about(worker), message: describeMemory(worker.memory) }));
  return [...found, ...checkStandby(facts)];
}
