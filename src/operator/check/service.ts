/** Whether the cluster serves its clients. */
import { formatShare } from '../../base/format.ts';
import { leaderAmong } from '../../rpc/status-queries.ts';
import { isFull } from '../../status/memory-full.ts';
import { describeDifference, findDifference } from '../../status/state-difference.ts';
import { codeOf, type Facts } from './facts.ts';
import type { Found } from './findings.ts';

const CLUSTER = 'the cluster';

export function checkService({ cluster }: Facts): readonly Found[] {
  const { workers, scribes, quorum } = cluster;
  const found: Found[] = [];
  if (!quorum)
    found.push({ code: 'no-quorum', where: CLUSTER, what: `too few of its ${scribes.length} scribes can store` });
  const leader = leaderAmong(workers);
  if (leader === null) found.push({ code: 'no-leader', where: CLUSTER, what: 'no worker leads' });
  else if (isFull(leader.memory))
    found.push({
      code: 'full-memory',
      where: `worker ${leader.workerId}`,
      what: `the state needs ${formatShare(leader.memory.share)} of its memory`,
    });
  const difference = findDifference(workers);
  if (difference !== null)
    found.push({ code: 'different-states', where: CLUSTER, what: describeDifference(difference) });
  for (const { workerId, haltedAt, missing, notReady } of workers) {
    const where = `worker ${workerId}`;
    if (haltedAt !== null) found.push({ code: 'halted-log', where, what: `no scribe can read entry ${haltedAt}` });
    else if (missing !== null)
      found.push({ code: 'halted-log', where, what: 'committed entries are missing on the scribes that answer' });
    else if (notReady !== null && leader !== null && quorum)
      found.push({ code: 'worker-not-ready', where, what: `it cannot serve: ${codeOf(notReady)}` });
  }
  return found;
}
