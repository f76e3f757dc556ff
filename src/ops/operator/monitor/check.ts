/** Looks at a running cluster, and says what is wrong with it. */
import { pause } from '../../../base/clock.ts';
import { ANYBODY, measureDisk } from '../../../net/rpc/status-queries.ts';
import type { Access } from '../../../net/security.ts';
import { hostStatus } from '../../../net/status/process-status.ts';
import type { DiskTimes } from '../../../net/status/status.ts';
import { unmeasuredDisks } from '../health/disks.ts';
import { type Facts, foundAt } from '../health/facts.ts';
import type { Finding } from '../health/findings.ts';
import { judge } from '../health/judge.ts';
import { answered, type ClusterContacts, type ClusterStatus, ClusterWatch } from './cluster-status.ts';

/** Longer than an election. */
const BETWEEN_POLLS_MILLIS = 2000;

export interface Verdict {
  /** The worst first. */
  readonly findings: readonly Finding[];
  /** What could not be judged, one sentence each. */
  readonly unknown: readonly string[];
  /** What was seen at the second look. */
  readonly cluster: ClusterStatus;
  /** How fast each disk is, by id of the scribe. */
  readonly diskTimes: Readonly<Record<string, DiskTimes>>;
}

function unknownOf(facts: Facts): readonly string[] {
  const disks = unmeasuredDisks(facts).join(', ');
  const why = 'a full disk cannot be measured, and it takes the certificate of an administrator';
  return disks === '' ? [] : [`how fast the disks of ${disks} are: ${why}`];
}

async function timeDisks(cluster: ClusterStatus, access: Access): Promise<ReadonlyMap<string, DiskTimes>> {
  const scribes = cluster.scribes.filter(answered);
  const times = await Promise.all(scribes.map((scribe) => measureDisk(foundAt(cluster, scribe), access)));
  return new Map(scribes.flatMap(({ scribeId }, at) => (times[at] == null ? [] : [[scribeId, times[at]]])));
}

const isSame = (one: Finding, other: Finding): boolean => one.code === other.code && one.where === other.where;

/** Looks twice, and reports what was wrong both times: a server that restarts, or an election, is no finding. */
export async function checkCluster(contacts: ClusterContacts): Promise<Verdict> {
  const { access = ANYBODY } = contacts;
  const watch = new ClusterWatch();
  const poll = async (workers: readonly string[]): Promise<Required<Facts>> => {
    const cluster = await watch.poll({ ...contacts, workers });
    return { cluster, diskTimes: await timeDisks(cluster, access), own: hostStatus(access.security) };
  };
  const first = await poll(contacts.workers);
  const before = judge(first);
  await pause(BETWEEN_POLLS_MILLIS);
  // Nobody remembers a worker for long that does not answer.
  const facts = await poll([...contacts.workers, ...first.cluster.unreachableWorkers]);
  const findings = judge(facts).filter((finding) => before.some((one) => isSame(one, finding)));
  return {
    findings,
    unknown: unknownOf(facts),
    cluster: facts.cluster,
    diskTimes: Object.fromEntries(facts.diskTimes),
  };
}
