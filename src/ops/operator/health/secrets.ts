/**
 * The rule of the health checker (checker.ts) for a change of the cluster's secret. While any server still accepts a
 * previous secret, the rule says whether that secret can be dropped, and if not, what still depends on it.
 * Each shard has its own workers, callers and stored code, so all shards count.
 */

import { type Alarm, CLUSTER } from '../../../base/alarms/alarms.ts';
import { answered } from '../monitor/cluster-status.ts';
import { type ClusterFacts, leaderIn, type ServerStatus, serversIn, titleOf } from './facts.ts';
import { alarm } from './kinds.ts';

/** A server of an older version reports no secrets. It can have only one, and so counts as lacking the new secret. */
const secretsOf = ({ host }: ServerStatus): readonly string[] => host.certificate?.secretIds ?? [];

/** An idle worker leads only a log without a state machine, which has no code. */
function isCodeSigned(facts: ClusterFacts): boolean {
  const leader = leaderIn(facts);
  return leader?.isCodeSigned === true || leader?.isIdle === true;
}

/** Lists each name once, although a server has a status in each of its shards. */
const listed = (names: readonly string[]): string => [...new Set(names)].join(', ');

export function checkSecrets(facts: ClusterFacts): readonly Alarm[] {
  const shards = (facts.cluster.shards ?? []).map(({ label, status }) => ({ label, cluster: status }));
  const logs = [facts, ...shards];
  const servers = logs.flatMap(serversIn);
  const changing = servers.filter((server) => secretsOf(server).length > 1);
  if (changing.length === 0) return [];
  const [newId] = secretsOf(changing[0]!);
  const lacking = servers.filter((server) => secretsOf(server)[0] !== newId).map(titleOf);
  const silent = [
    ...facts.cluster.scribes.flatMap((scribe) => (answered(scribe) ? [] : `the scribe at ${scribe.address}`)),
    ...logs.flatMap(({ cluster }) => cluster.unreachableWorkers).map((address) => `the worker at ${address}`),
  ];
  const callers = new Set(changing.flatMap(({ host }) => host.certificate?.previousSecretCallers ?? []));
  const unsigned = shards.filter((shard) => !isCodeSigned(shard)).map(({ label }) => label);
  const needs = [
    lacking.length > 0 && `the new secret of ${titleOf(changing[0]!)} is not the secret of ${listed(lacking)}`,
    silent.length > 0 && `the secret of ${listed(silent)} is unknown`,
    callers.size > 0 && `the previous secret is used by ${[...callers].join(', ')}`,
    !isCodeSigned(facts) && 'no leader has signed all stored code under the new secret yet',
    unsigned.length > 0 && `no leader has signed the stored code of ${listed(unsigned)} under the new secret yet`,
  ].filter((need) => need !== false);
  if (needs.length > 0) return [alarm('changing-secret', { subject: CLUSTER, message: needs.join('; ') })];
  const holders = listed(changing.map(titleOf));
  const message = `no server, connected client or stored code needs the previous secret, which is accepted by ${holders}`;
  return [alarm('droppable-secret', { subject: CLUSTER, message })];
}
