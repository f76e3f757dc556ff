/** Looks at a running cluster, and says what is wrong with it. */

import { pause } from '../../../base/clock.ts';
import { ANYBODY, measureDisk } from '../../../net/rpc/status-queries.ts';
import type { Access } from '../../../net/security.ts';
import { hostStatus } from '../../../net/status/process-status.ts';
import { servicesOf } from '../../../net/status/services.ts';
import type { DiskTimes, WorkerStatus } from '../../../net/status/status.ts';
import { unmeasuredDisks } from '../health/disks.ts';
import { type Facts, foundAt } from '../health/facts.ts';
import type { Finding } from '../health/findings.ts';
import { judge } from '../health/judge.ts';
import { answered, type ClusterContacts, type ClusterStatus, ClusterWatch } from './cluster-status.ts';

/** Longer than an election. */
const BETWEEN_POLLS_MILLIS = 2000;
const MAX_POLLS = 4;

export interface Verdict {
  /** The worst first. */
  readonly findings: readonly Finding[];
  /** What could not be judged, one sentence each. */
  readonly unknown: readonly string[];
  /** What was seen at the last poll. */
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

/**
 * The findings of the last poll that an earlier one had too: a server that restarts, or an election, is none. Null if another
 * poll must decide, because a finding has gone: it may have become a worse one, or be one that comes and goes.
 */
export function lastingOf(polls: readonly (readonly Finding[])[]): readonly Finding[] | null {
  const [last = [], ...earlier] = polls.toReversed();
  const isIn = (findings: readonly Finding[]) => (one: Finding) => findings.some((other) => isSame(one, other));
  const isSettled = earlier[0]?.every(isIn(last)) === true || polls.length >= MAX_POLLS;
  return isSettled ? last.filter(isIn(earlier.flat())) : null;
}

/** A service lists all that it looks for. Whoever searches a verdict for a code must meet it only if it was found. */
const withoutPossibleFindings = (worker: WorkerStatus): WorkerStatus => ({
  ...worker,
  services: Object.fromEntries(servicesOf(worker).map(([name, { findings: _, ...rest }]) => [name, rest])),
});

/** Polls at least twice, and reports what has lasted. */
export async function checkCluster(contacts: ClusterContacts): Promise<Verdict> {
  const { access = ANYBODY } = contacts;
  const watch = new ClusterWatch();
  const poll = async (workers: readonly string[]): Promise<Required<Facts>> => {
    const cluster = await watch.poll({ ...contacts, workers });
    return { cluster, diskTimes: await timeDisks(cluster, access), own: hostStatus(access.security) };
  };
  const polls: (readonly Finding[])[] = [];
  for (let { workers } = contacts; ; await pause(BETWEEN_POLLS_MILLIS)) {
    const facts = await poll(workers);
    const { diskTimes } = facts;
    const cluster = { ...facts.cluster, workers: facts.cluster.workers.map(withoutPossibleFindings) };
    polls.push(judge(facts));
    const findings = lastingOf(polls);
    if (findings !== null)
      return { findings, unknown: unknownOf(facts), cluster, diskTimes: Object.fromEntries(diskTimes) };
    // Nobody remembers a worker for long that does not answer.
    workers = [...workers, ...cluster.unreachableWorkers];
  }
}
