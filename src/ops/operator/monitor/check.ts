/**
 * Implements `scriptorium check`: polls a running cluster a few times, measures its disks, and returns the alarms that
 * persist between polls.
 */

import type { Alarm } from '../../../base/alarms/alarms.ts';
import { pause } from '../../../base/clock.ts';
import { ANYBODY, measureDisk } from '../../../net/rpc/status-queries.ts';
import type { Access } from '../../../net/security.ts';
import { hostStatus } from '../../../net/status/process-status.ts';
import type { DiskTimes } from '../../../net/status/status.ts';
import { checkHealth } from '../health/checker.ts';
import { unmeasuredDisks } from '../health/disks.ts';
import { type ClusterFacts, foundAt } from '../health/facts.ts';
import { answered, type ClusterContacts, type ClusterStatus, ClusterWatch } from './cluster-status.ts';

/** The pause between polls is longer than an election, so that two polls cannot both see the same election. */
const BETWEEN_POLLS_MILLIS = 2000;
const MAX_POLLS = 4;

export interface Verdict {
  /** The alarms that have persisted, the most severe first. */
  readonly alarms: readonly Alarm[];
  /** What could not be checked, one sentence each. */
  readonly unknown: readonly string[];
  /** The status of the cluster at the last poll. */
  readonly cluster: ClusterStatus;
  /** The measured speed of each scribe's disk, by scribe id. */
  readonly diskTimes: Readonly<Record<string, DiskTimes>>;
}

function unknownOf(facts: ClusterFacts): readonly string[] {
  const disks = unmeasuredDisks(facts).join(', ');
  const why = "the measurement requires an administrator's certificate and a disk that is not full";
  return disks === '' ? [] : [`the disk speed of ${disks}: ${why}`];
}

async function timeDisks(cluster: ClusterStatus, access: Access): Promise<ReadonlyMap<string, DiskTimes>> {
  const scribes = cluster.scribes.filter(answered);
  const times = await Promise.all(scribes.map((scribe) => measureDisk(foundAt(cluster, scribe), access)));
  return new Map(scribes.flatMap(({ scribeId }, at) => (times[at] == null ? [] : [[scribeId, times[at]]])));
}

const isSame = (one: Alarm, other: Alarm): boolean => one.code === other.code && one.subject === other.subject;

/**
 * Returns the alarms of the last poll that also occurred in an earlier poll. This filters out brief events, such as a
 * restart or an election.
 *
 * Returns null if another poll is needed, which is never the case after `MAX_POLLS` polls. Another poll is needed:
 * - after the first poll;
 * - if an alarm of the previous poll has disappeared, because it may be intermittent, or have turned into a worse one.
 */
export function persistentAlarms(polls: readonly (readonly Alarm[])[]): readonly Alarm[] | null {
  const [last = [], ...earlier] = polls.toReversed();
  const isIn = (alarms: readonly Alarm[]) => (one: Alarm) => alarms.some((other) => isSame(one, other));
  const isSettled = earlier[0]?.every(isIn(last)) === true || polls.length >= MAX_POLLS;
  return isSettled ? last.filter(isIn(earlier.flat())) : null;
}

/** Polls the cluster at least twice, and returns the alarms that have persisted. */
export async function checkCluster(contacts: ClusterContacts): Promise<Verdict> {
  const { access = ANYBODY } = contacts;
  const watch = new ClusterWatch();
  const poll = async (workers: readonly string[]): Promise<Required<ClusterFacts>> => {
    const cluster = await watch.poll({ ...contacts, workers });
    return { cluster, diskTimes: await timeDisks(cluster, access), own: hostStatus(access.security) };
  };
  const polls: (readonly Alarm[])[] = [];
  for (let { workers } = contacts; ; await pause(BETWEEN_POLLS_MILLIS)) {
    const facts = await poll(workers);
    const { cluster, diskTimes } = facts;
    polls.push(checkHealth(facts));
    const alarms = persistentAlarms(polls);
    if (alarms !== null)
      return { alarms, unknown: unknownOf(facts), cluster, diskTimes: Object.fromEntries(diskTimes) };
    // Keep polling the workers that did not answer. The other servers soon stop listing such a worker, and the alarm
    // about it would then vanish.
    workers = [...workers, ...cluster.unreachableWorkers];
  }
}
