/**
 * Rules of the health checker (checker.ts) for rolling upgrades: which protocol versions the servers speak, and whether
 * the cluster can still be downgraded to an older one.
 */
import { type Alarm, CLUSTER } from '../../../base/alarms/alarms.ts';
import { PROTOCOL_MIN, protocolOfConfiguration, SINCE } from '../../../wire/protocols.ts';
import { type ClusterFacts, idOf, serversIn } from './facts.ts';
import { alarm } from './kinds.ts';

/** Returns a sentence that says whether a downgrade from the protocol `newest` is still possible. */
function goingBack({ cluster: { configuration, workers } }: ClusterFacts, newest: number): string {
  if (configuration === null) return 'it is not known whether a downgrade is possible';
  const needed = protocolOfConfiguration(configuration);
  if (needed >= newest) return `the log requires protocol ${needed}, so a downgrade to an older one is not possible`;
  const hasSettings = workers.some(({ machineSettings }) => machineSettings !== undefined);
  if (hasSettings && needed < SINCE.machineSettings)
    return `the state machine has settings, so workers of protocol ${needed} cannot run it`;
  return `a downgrade to protocol ${needed} is possible`;
}

export function checkProtocols(facts: ClusterFacts): readonly Alarm[] {
  const servers = serversIn(facts);
  const newest = Math.max(...servers.map(({ host }) => host.protocol));
  const older = servers.filter((server) => server.host.protocol < newest);
  if (older.length === 0) return [];
  const names = older.map((server) => `${idOf(server)} ${server.host.protocol}`).join(', ');
  const message = `not all servers speak protocol ${newest} (${names}); ${goingBack(facts, newest)}`;
  return [alarm('mixed-protocols', { subject: CLUSTER, message })];
}

/**
 * Returns one line of text for each software version in use, with the servers that run it. A last line says whether a
 * downgrade is possible, unless all servers speak the oldest protocol.
 */
export function describeVersions(facts: ClusterFacts): readonly string[] {
  const servers = serversIn(facts);
  const ids = new Map<string, string[]>();
  for (const server of servers) {
    const version = `${server.host.version}, protocol ${server.host.protocol}`;
    ids.set(version, [...(ids.get(version) ?? []), idOf(server)]);
  }
  const newest = Math.max(...servers.map(({ host }) => host.protocol));
  const lines = [...ids].map(([version, names]) => `version of ${[...new Set(names)].join(', ')}: ${version}`);
  return newest > PROTOCOL_MIN ? [...lines, goingBack(facts, newest)] : lines;
}
