/** Health rules: whether the cluster serves its clients, with the code that it should, and whether a worker could take over. */

import { formatBytes, formatShare, formatSpan } from '../../../base/format.ts';
import type { MemoryUse } from '../../../core/types.ts';
import { isFull } from '../../../net/status/memory-full.ts';
import { describeDifference, findDifference } from '../../../net/status/state-difference.ts';
import type { WorkerStatus } from '../../../net/status/status.ts';
import { canStore } from '../monitor/cluster-status.ts';
import { about, CLUSTER, codeOf, type Facts, leaderIn, scribesIn } from './facts.ts';
import type { Found } from './findings.ts';

/** A worker that has not come back for longer was taken away. */
const GONE_MILLIS = 10 * 60_000;

const describeMemory = ({ share, limitBytes }: MemoryUse): string =>
  `the state needs ${formatShare(share)} of the ${formatBytes(limitBytes)} that it may take`;

function checkLeader(leader: WorkerStatus): readonly Found[] {
  const { memory, deploy } = leader;
  const found: Found[] = [];
  if (isFull(memory)) found.push({ code: 'full-memory', ...about(leader), what: describeMemory(memory) });
  if (deploy?.refusal != null) {
    const what = `the code ${deploy.wanted.slice(0, 6)} was not deployed`;
    found.push({ code: 'refused-deploy', where: CLUSTER, what, detail: deploy.refusal });
  }
  return found;
}

/** `isServing`: false if no worker can be ready, for a reason that is a finding already. */
function checkWorker(it: WorkerStatus, isServing: boolean): readonly Found[] {
  const { haltedAt, missing, notReady } = it;
  const halted = { code: 'halted-log', ...about(it), state: 'halted' } as const;
  if (haltedAt !== null) return [{ ...halted, what: `no scribe that answers can read entry ${haltedAt}` }];
  if (missing !== null) return [{ ...halted, what: 'committed entries are missing on the scribes that answer' }];
  if (notReady === null || !isServing) return [];
  const what = `it cannot serve: ${codeOf(notReady)}`;
  return [{ code: 'worker-not-ready', ...about(it), state: 'not ready', what, detail: notReady }];
}

/** Workers are in no configuration, so one that is down is known only by the link that another has lost. */
function checkStandby({ cluster: { workers, unreachableWorkers } }: Facts): readonly Found[] {
  const [last] = workers;
  if (last === undefined || workers.length > 1 || unreachableWorkers.length > 0) return [];
  const lost = last.history.events.findLast(({ kind, detail }) => kind === 'lost' && detail === 'worker');
  if (lost === undefined || lost.ageMillis >= GONE_MILLIS) return [];
  const what = `worker ${lost.who} has been gone for ${formatSpan(lost.ageMillis)}, and only ${last.workerId} is left`;
  return [{ code: 'last-worker', where: CLUSTER, what }];
}

export function checkServing(facts: Facts): readonly Found[] {
  const { workers, scribes, quorum } = facts.cluster;
  const leader = leaderIn(facts);
  const found: Found[] = [];
  if (!quorum) {
    const sound = scribesIn(facts).filter((it) => canStore(it, leader)).length;
    found.push({ code: 'no-quorum', where: CLUSTER, what: `only ${sound} of ${scribes.length} scribes can store` });
  }
  found.push(...workers.flatMap((it) => checkWorker(it, leader !== null && quorum)));
  if (leader !== null) found.push(...checkLeader(leader));
  else found.push({ code: 'no-leader', where: CLUSTER, what: `no worker ${workers.length > 0 ? 'leads' : 'answers'}` });
  const withoutLease = scribesIn(facts).flatMap((it) => (it.maxLeaseMillis === 0 ? it.scribeId : []));
  if (leader !== null && leader.lease.millis > 0 && !leader.lease.held && withoutLease.length > 0)
    found.push({ code: 'no-lease', where: CLUSTER, what: `the leader gets no lease from ${withoutLease.join(', ')}` });
  for (const it of workers)
    if (leader !== null && !isFull(leader.memory) && isFull(it.memory))
      found.push({ code: 'full-standby', ...about(it), what: describeMemory(it.memory) });
  const difference = findDifference(workers);
  if (difference !== null)
    found.push({ code: 'different-states', where: CLUSTER, what: describeDifference(difference) });
  return [...found, ...checkStandby(facts)];
}
