/**
 * Rules of the health checker (checker.ts) for the shards of named machines.
 *
 * Each shard is a replicated log of its own, so the checker runs its rules for one log on every shard. But the shards
 * share their servers, and one dead scribe must not cause an alarm for each of 64 shards. This file drops such
 * repetitions, and names the shard in the alarms that remain. It also has the rules that only shards need: for a shard
 * that no worker runs, for members that lag behind those of shard 0, for deliveries, and for quotas.
 */

import { type Alarm, CLUSTER } from '../../../base/alarms/alarms.ts';
import { alarmAimedAt } from '../../../base/alarms/shard-advice.ts';
import { formatBytes, formatShare } from '../../../base/format.ts';
import { isStable } from '../../../core/membership.ts';
import type { ScribeMember } from '../../../core/types.ts';
import { leaderAmong } from '../../../net/rpc/status-queries.ts';
import { type ServicesStatus, statsOf } from '../../../net/status/services.ts';
import type { ClusterStatus, ShardStatus } from '../monitor/cluster-status.ts';
import { type ClusterFacts, serversIn } from './facts.ts';
import { alarm } from './kinds.ts';

/** A quota is reported from this share on, as the bounds of a state machine are (base/alarms/bounds.ts). */
const FILLING_SHARE = 0.7;

/**
 * The alarms whose cause is usually a server, a disk or a network path, and not one log. A shard's alarm of such a kind
 * is dropped if shard 0 has the same alarm about the same subject.
 */
const SHARED_CAUSES: ReadonlySet<string> = new Set([
  'no-quorum',
  'silent-server',
  'wrong-address',
  'wrong-protocol',
  'idle-scribe',
  'slow-scribe',
  'cut-link',
  'lossy-link',
  'refused-certificate',
  'other-secret',
  'failed-handshake',
  'last-worker',
  'no-lease',
  'full-port',
  'refused-caller',
  'unusable-file',
  'duplicate-server',
  'lost-quorum',
]);

/** True if a server has raised one alarm, and lists it in two statuses. */
const isSameRaised = (one: Alarm, other: Alarm): boolean =>
  one.sinceMillis !== null &&
  (['code', 'subject', 'sinceMillis', 'message'] as const).every((key) => one[key] === other[key]);

const hasSameCause = (one: Alarm, other: Alarm): boolean =>
  one.code === other.code && one.subject === other.subject && SHARED_CAUSES.has(one.code);

/** A scribe begins the message of a shard's alarm with this text, and lists the alarm in its status for shard 0 too. */
const prefixOf = ({ label }: ShardStatus): string => `shard ${label}: `;

const inShard = (shard: ShardStatus, found: Alarm): Alarm =>
  alarmAimedAt(shard.label, {
    ...found,
    subject: found.subject === CLUSTER ? `shard ${shard.label}` : `${found.subject} in shard ${shard.label}`,
    message: found.message.slice(found.message.startsWith(prefixOf(shard)) ? prefixOf(shard).length : 0),
    shard: shard.label,
  });

const hasWorker = ({ status }: ShardStatus): boolean => status.workers.length + status.unreachableWorkers.length > 0;

const diskOf = ({ scribeId, storageUuid }: ScribeMember): string => `${scribeId} (disk ${storageUuid.slice(0, 6)})`;

/**
 * Compares a shard's voters with those of shard 0. Only a shard's own leader can change them, so a shard without a
 * leader misses the replacement of a scribe, and has one copy fewer than the cluster seems to have.
 */
function checkMembers({ configuration: goal }: ClusterStatus, { status }: ShardStatus): readonly Alarm[] {
  const { configuration: own } = status;
  if (goal === null || own === null || own.scribes.length === 0 || !isStable(goal)) return [];
  const without = (these: readonly ScribeMember[], those: readonly ScribeMember[]): string =>
    these
      .filter((one) => !those.some(({ storageUuid }) => storageUuid === one.storageUuid))
      .map(diskOf)
      .join(', ');
  const lacking = without(goal.scribes, own.scribes);
  const surplus = without(own.outgoing?.scribes ?? own.scribes, goal.scribes);
  const differences = [lacking && `it lacks the voter ${lacking}`, surplus && `it still counts on ${surplus}`];
  const message = differences.filter((text) => text !== '').join(', and ');
  return message === '' ? [] : [alarm('lagging-members', { subject: CLUSTER, state: 'old members', message })];
}

const receivesOf = (worker: ServicesStatus): readonly string[] => {
  const receives = statsOf<{ receives?: unknown }>(worker, 'deliveries')?.receives;
  return Array.isArray(receives) ? receives : [];
};

/** Only a shard's leader delivers events, and it cannot notice that it lacks a delivery that has never begun. */
function checkReceives({ status: { workers } }: ShardStatus): readonly Alarm[] {
  const leader = leaderAmong(workers);
  if (leader === null) return [];
  const lacking = [...new Set(workers.flatMap(receivesOf))].filter((name) => !receivesOf(leader).includes(name));
  const message = `its leader ${leader.workerId} was started without ${lacking.join(', ')} in \`receives\``;
  return lacking.length === 0 ? [] : [alarm('missing-receives', { subject: CLUSTER, message })];
}

/** Warns before a quota is full. The scribes themselves raise the alarm for a full quota. */
function checkQuota({ usedBytes, quotaBytes }: ShardStatus): readonly Alarm[] {
  if (quotaBytes === null || usedBytes < FILLING_SHARE * quotaBytes) return [];
  const share = formatShare(usedBytes / quotaBytes);
  const message = `it uses ${formatBytes(usedBytes)} of its ${formatBytes(quotaBytes)} on a scribe (${share})`;
  return [alarm('filling-quota', { subject: CLUSTER, message })];
}

const STILL_STARTING: Alarm = {
  ...alarm('no-leader', { subject: CLUSTER, state: 'starting', message: 'its worker is still starting' }),
  remedy: 'wait; if the alarm stays, read the log output of the worker that `worker-not-ready` names',
};

const PERHAPS_SILENT = {
  message: 'no worker for it was found, but some servers do not answer',
  remedy: 'first bring back the servers that `silent-server` names, and then look again',
};

/**
 * Reports each machine of which no shard has a worker, and each other shard that has none. If a process is still
 * starting a worker for the shard, the advice is to wait, and not to start a worker or to delete the machine.
 * Nor is that the advice while a server is silent, because that server may run the shard.
 */
function checkWorkers(facts: ClusterFacts, isAnySilent: boolean): readonly Alarm[] {
  const { shards = [] } = facts.cluster;
  const starting = new Set(serversIn(facts).flatMap(({ awaitedShards }) => awaitedShards ?? []));
  const isGiven = (shard: ShardStatus): boolean => hasWorker(shard) || starting.has(shard.label);
  const message = 'no running worker was given it';
  const doubt = isAnySilent ? PERHAPS_SILENT : {};
  return [...new Set(shards.map(({ machine }) => machine))].flatMap((name) => {
    const own = shards.filter(({ machine }) => machine === name);
    if (!own.some(isGiven))
      return { ...alarm('machine-without-worker', { subject: `machine ${name}`, message }), ...doubt };
    const found = { ...alarm('shard-without-worker', { subject: CLUSTER, state: 'no worker', message }), ...doubt };
    return own.flatMap((shard) => (hasWorker(shard) ? [] : inShard(shard, isGiven(shard) ? STILL_STARTING : found)));
  });
}

/**
 * Returns the alarms of the whole cluster.
 * @param ofFirst - The alarms of shard 0, which include those about whole servers.
 * @param checkLog - Runs the rules that apply to every log.
 */
export function withShardAlarms(
  facts: ClusterFacts,
  ofFirst: readonly Alarm[],
  checkLog: (facts: ClusterFacts) => readonly Alarm[],
): readonly Alarm[] {
  const { cluster } = facts;
  const { shards = [] } = cluster;
  const logs = shards.map((shard) => ({ shard, alarms: checkLog({ cluster: shard.status }) }));
  const ofOneShard = logs.flatMap(({ shard, alarms }) =>
    alarms.filter((own) => own.message.startsWith(prefixOf(shard))),
  );
  const shared = ofFirst.filter((known) => !ofOneShard.some((own) => isSameRaised(own, known)));
  const ofEach = logs.flatMap(({ shard, alarms }) => {
    const isFull = alarms.some(({ code }) => code === 'full-quota');
    // These two symptoms are left out if another alarm names their cause.
    const isExplained = ({ code }: Alarm): boolean =>
      (code === 'no-leader' && !hasWorker(shard)) || (code === 'no-quorum' && isFull);
    const isRepeated = (own: Alarm): boolean =>
      shared.some((known) => isSameRaised(own, known) || hasSameCause(own, known));
    const found = alarms.filter((own) => !isExplained(own) && !isRepeated(own));
    return [
      ...found,
      ...checkMembers(cluster, shard),
      ...checkReceives(shard),
      ...(isFull ? [] : checkQuota(shard)),
    ].map((own) => inShard(shard, own));
  });
  const isAnySilent = [...shared, ...ofEach].some(({ code }) => code === 'silent-server');
  return [...shared, ...checkWorkers(facts, isAnySilent), ...ofEach];
}
