/**
 * The rule of the health checker (checker.ts) for a change of the cluster's secret. While any server still accepts a
 * previous secret, the rule says whether that secret can be dropped, and if not, what still depends on it.
 */

import { type Alarm, CLUSTER } from '../../../base/alarms/alarms.ts';
import { answered } from '../monitor/cluster-status.ts';
import { type ClusterFacts, leaderIn, type ServerStatus, serversIn, titleOf } from './facts.ts';
import { alarm } from './kinds.ts';

/** A server of an older version reports no secrets. It can have only one, and so counts as lacking the new secret. */
const secretsOf = ({ host }: ServerStatus): readonly string[] => host.certificate?.secretIds ?? [];

export function checkSecrets(facts: ClusterFacts): readonly Alarm[] {
  const servers = serversIn(facts);
  const changing = servers.filter((server) => secretsOf(server).length > 1);
  if (changing.length === 0) return [];
  const [newId] = secretsOf(changing[0]!);
  const lacking = servers.filter((server) => secretsOf(server)[0] !== newId).map(titleOf);
  const silent = [
    ...facts.cluster.scribes.flatMap((scribe) => (answered(scribe) ? [] : `the scribe at ${scribe.address}`)),
    ...facts.cluster.unreachableWorkers.map((address) => `the worker at ${address}`),
  ];
  const callers = new Set(changing.flatMap(({ host }) => host.certificate?.previousSecretCallers ?? []));
  const needs = [
    lacking.length > 0 && `the new secret of ${titleOf(changing[0]!)} is not the secret of ${lacking.join(', ')}`,
    silent.length > 0 && `the secret of ${silent.join(', ')} is unknown`,
    callers.size > 0 && `the previous secret is used by ${[...callers].join(', ')}`,
    leaderIn(facts)?.isCodeSigned !== true && 'no leader has signed all stored code under the new secret yet',
  ].filter((need) => need !== false);
  if (needs.length > 0) return [alarm('changing-secret', { subject: CLUSTER, message: needs.join('; ') })];
  const holders = changing.map(titleOf).join(', ');
  const message = `no server, connected client or stored code needs the previous secret, which is accepted by ${holders}`;
  return [alarm('droppable-secret', { subject: CLUSTER, message })];
}
