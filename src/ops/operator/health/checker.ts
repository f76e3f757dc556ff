/**
 * The health checker: a pure function from the statuses of all servers to one list of alarms. The list has the alarms
 * that the servers have raised themselves, and further alarms that rules derive by comparing the statuses. `status`,
 * `check`, the dashboard and the metrics all show this list, so they always agree. The checker must never do I/O or
 * read a clock.
 *
 * In this folder, facts.ts defines the checker's input, and kinds.ts lists the derived alarms. services.ts collects the
 * status texts of services. Each other file has the rules for one topic.
 */
import { type Alarm, CLUSTER } from '../../../base/alarms/alarms.ts';
import { FENCED_SCRIBE } from '../../../base/alarms/kinds.ts';
import { isScribe } from '../../../net/rpc/status-queries.ts';
import { alarmsOf } from '../../../net/status/service-checks.ts';
import type { Health } from '../../../net/status/services.ts';
import { isFenced } from '../monitor/cluster-status.ts';
import { checkDisks } from './disks.ts';
import { about, type ClusterFacts, leaderIn, serversIn } from './facts.ts';
import { checkHosts } from './hosts.ts';
import { checkNetwork } from './network.ts';
import { checkScribes } from './scribes.ts';
import { checkSecrets } from './secrets.ts';
import { checkServing } from './serving.ts';
import { withShardAlarms } from './shards.ts';
import { checkSnapshots } from './snapshots.ts';
import { checkZones } from './zones.ts';

/**
 * Returns the alarms that the servers have raised themselves. An alarm that is not about the whole cluster is
 * attributed to the server that raised it, whatever subject it names. A deposed leader's alarms about the whole cluster
 * are dropped.
 */
function raisedByServers(facts: ClusterFacts): readonly Alarm[] {
  const leader = leaderIn(facts);
  return serversIn(facts).flatMap((server) => {
    const isFormerLeader = !isScribe(server) && server.role === 'leader' && server !== leader;
    return alarmsOf(server).flatMap((alarm) => {
      // `checkScribes` has already reported a fence that the leader's status shows.
      if (alarm.code === FENCED_SCRIBE.code && isScribe(server) && isFenced(server, leader)) return [];
      if (alarm.subject !== CLUSTER) return { ...alarm, ...about(server) };
      return isFormerLeader ? [] : alarm;
    });
  });
}

const RULES = [
  checkServing,
  checkNetwork,
  checkScribes,
  checkSnapshots,
  checkDisks,
  checkHosts,
  checkSecrets,
  checkZones,
  raisedByServers,
];

/** The rules that also run for each shard of a named machine. The other rules are about whole servers. */
const LOG_RULES = [checkServing, checkNetwork, checkScribes, checkSnapshots, raisedByServers];

/** Returns all alarms of the cluster and of its shards, those with the severity `bad` first. */
export function checkHealth(facts: ClusterFacts): readonly Alarm[] {
  const ofFirst = RULES.flatMap((rule) => rule(facts));
  const all = withShardAlarms(facts, ofFirst, (shard) => LOG_RULES.flatMap((rule) => rule(shard)));
  return [...all.filter(({ severity }) => severity === 'bad'), ...all.filter(({ severity }) => severity !== 'bad')];
}

/**
 * Returns the worst severity among the alarms, or `good` if there are none. Only the result `bad` keeps a rolling
 * restart from going on. So the result must be `bad` whenever a member does not count towards the quorum.
 */
export function healthOf(alarms: readonly Alarm[]): Health {
  if (alarms.some(({ severity }) => severity === 'bad')) return 'bad';
  return alarms.length > 0 ? 'warning' : 'good';
}

/**
 * Returns the alarms about one server, without those about its part in a shard of a named machine. `title` names the
 * server, as in `scribe a` or `worker w1`.
 */
export const alarmsAbout = (alarms: readonly Alarm[], title: string): readonly Alarm[] =>
  alarms.filter(({ server, shard }) => server === title && shard === undefined);

/** Returns the word for a server in the column `state` of a status table, given the alarms about that server. */
export const stateOf = (own: readonly Alarm[]): string => own.find(({ state }) => state !== undefined)?.state ?? 'ok';
