/**
 * The only checker of a cluster's health. It takes the statuses of all servers, and returns the alarms that they have raised together
 * with those that its rules derive. `status`, `check`, the dashboard and the metrics only show that list. It must never do I/O
 * or read a clock.
 */
import { type Alarm, CLUSTER } from '../../../base/alarms/alarms.ts';
import { isScribe } from '../../../net/rpc/status-queries.ts';
import { alarmsOf } from '../../../net/status/service-checks.ts';
import type { Health } from '../../../net/status/services.ts';
import { checkDisks } from './disks.ts';
import { about, type ClusterFacts, leaderIn, serversIn } from './facts.ts';
import { checkHosts } from './hosts.ts';
import { checkNetwork } from './network.ts';
import { checkProtocols } from './protocols.ts';
import { checkScribes } from './scribes.ts';
import { checkServing } from './serving.ts';
import { checkSnapshots } from './snapshots.ts';
import { checkZones } from './zones.ts';

/** The alarms that the servers have raised themselves. A server speaks only of itself or of the cluster, whatever it names. */
function raisedByServers(facts: ClusterFacts): readonly Alarm[] {
  const leader = leaderIn(facts);
  return serversIn(facts).flatMap((server) => {
    const isFormerLeader = !isScribe(server) && server.role === 'leader' && server !== leader;
    return alarmsOf(server).flatMap((alarm) => {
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
  checkProtocols,
  checkZones,
  raisedByServers,
];

/** Returns the worst first. */
export function checkHealth(facts: ClusterFacts): readonly Alarm[] {
  const all = RULES.flatMap((rule) => rule(facts));
  return [...all.filter(({ severity }) => severity === 'bad'), ...all.filter(({ severity }) => severity !== 'bad')];
}

/** Unless this is `bad`, every member counts for the quorum, and the next server of a rolling restart may be stopped. */
export function healthOf(alarms: readonly Alarm[]): Health {
  if (alarms.some(({ severity }) => severity === 'bad')) return 'bad';
  return alarms.length > 0 ? 'warning' : 'good';
}

/** `title`: `scribe a`, or `worker w1`. */
export const alarmsAbout = (alarms: readonly Alarm[], title: string): readonly Alarm[] =>
  alarms.filter(({ server }) => server === title);

/** The state of a server in a table, from the alarms about it. */
export const stateOf = (own: readonly Alarm[]): string => own.find(({ state }) => state !== undefined)?.state ?? 'ok';
