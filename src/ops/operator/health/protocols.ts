/**
 * Rules of the health checker (checker.ts) for rolling upgrades: which protocol versions the servers speak, and whether
 * the cluster can still be downgraded to an older one.
 */

import { type Alarm, CLUSTER } from '../../../base/alarms/alarms.ts';
import { answersForAbsence } from '../../../net/rpc/objects.ts';
import type { WorkerStatus } from '../../../net/status/status.ts';
import { PROTOCOL_MIN, protocolOfConfiguration, SINCE } from '../../../wire/protocols.ts';
import { type ClusterFacts, hasChunkedSnapshot, idOf, type ServerStatus, scribesIn, serversIn } from './facts.ts';
import { alarm } from './kinds.ts';

/** Returns a sentence that says whether a downgrade from the protocol `newest` is still possible; null if unknown. */
function goingBack(facts: ClusterFacts, newest: number): string | null {
  const { configuration, workers } = facts.cluster;
  // The configuration of a named machine's shard does not show what the log of shard 0 requires.
  const isNamedShard = serversIn(facts).some(({ shard = 0 }) => shard > 0);
  const needed = isNamedShard ? SINCE.changes.createMachine! : configuration && protocolOfConfiguration(configuration);
  const previous = newest - 1;
  const obstacles: string[] = [];
  if (needed !== null && needed >= newest)
    obstacles.push(`the log requires protocol ${needed}, so a downgrade to an older one is not possible`);
  else if (previous < SINCE.machineSettings && workers.some(hasSettings))
    obstacles.push(`the state machine has settings, so workers of protocol ${previous} cannot run it`);
  if (previous < SINCE.chunks && hasChunkedSnapshot(facts))
    obstacles.push('a snapshot is stored in chunks, so a downgrade to a build without chunks is not possible');
  if (obstacles.length > 0) return obstacles.join('; ');
  // Scribes that do not answer may hold a snapshot in chunks. Such a snapshot is on a quorum of scribes.
  if (configuration === null || scribesIn(facts).length < answersForAbsence(configuration)) return null;
  // No status shows the runtime of the deployed code, but an old worker that is ready can run that code. Nor does one
  // show whether an earlier entry listed the archive's workers, but an old scribe that is ready has accepted the log.
  const isOldAndReady = ({ host, notReady }: ServerStatus): boolean => host.protocol <= previous && notReady === null;
  const hasHadArchive = configuration.archive !== undefined || configuration.hadArchive === true;
  const isShown = workers.some(isOldAndReady) && (!hasHadArchive || scribesIn(facts).some(isOldAndReady));
  return isShown ? `a downgrade to protocol ${previous} is possible` : null;
}

const hasSettings = ({ machineSettings }: WorkerStatus): boolean => machineSettings !== undefined;

export function checkProtocols(facts: ClusterFacts): readonly Alarm[] {
  const servers = serversIn(facts);
  const newest = Math.max(...servers.map(({ host }) => host.protocol));
  const older = servers.filter((server) => server.host.protocol < newest);
  if (older.length === 0) return [];
  const names = older.map((server) => `${idOf(server)} ${server.host.protocol}`).join(', ');
  const downgrade = goingBack(facts, newest) ?? 'it is not known whether a downgrade is possible';
  const message = `not all servers speak protocol ${newest} (${names}); ${downgrade}`;
  return [alarm('mixed-protocols', { subject: CLUSTER, message })];
}

/**
 * Returns one line of text for each software version in use, with the servers that run it. A last line says whether a
 * downgrade is possible, if there is an older protocol and the answer is known.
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
  const downgrade = newest > PROTOCOL_MIN ? goingBack(facts, newest) : null;
  return downgrade === null ? lines : [...lines, downgrade];
}
