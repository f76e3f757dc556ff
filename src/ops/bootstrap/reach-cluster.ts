/** How an operator who has the secret and the address of a scribe reaches a cluster. */

import { systemClock } from '../../base/clock.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import { silentLogger } from '../../base/log.ts';
import type { Access } from '../../net/security.ts';
import { Secret } from '../../net/tls/secret.ts';
import { newestConfiguration } from '../operator/control/members.ts';
import type { ClusterFile } from '../operator/files/cluster-file.ts';
import { clusterAmong, describe } from './forming.ts';
import { ask, NO_CLUSTER } from './peer-query.ts';
import { peersAt } from './peers.ts';

/** Asks the peers once. `access` is that of an admin. Rejects with UNREACHABLE, and says why, unless they have one cluster. */
export async function askForCluster(peers: readonly string[], secretFile: string) {
  const secret = await Secret.read(secretFile);
  const securityIn = (clusterId: string) =>
    secret.securityOf({ clusterId, role: 'admin', id: 'operator' }, [], silentLogger);
  const asking = await securityIn(NO_CLUSTER);
  const answers = await Promise.all(peersAt(peers, '--peers').map((peer) => ask(peer, asking)));
  if (answers.every(({ kind }) => kind === 'silent'))
    throw new ScriptoriumError('UNREACHABLE', answers.map(describe).join('; '));
  const clusterId = clusterAmong(answers);
  if (typeof clusterId !== 'string') throw new ScriptoriumError('UNREACHABLE', clusterId.why);
  const access: Access = { clusterId, security: await securityIn(clusterId) };
  const { scribes = [] } = (await newestConfiguration(peers, access)) ?? {};
  if (scribes.length === 0) throw new ScriptoriumError('UNREACHABLE', 'no scribe that answers knows the members');
  const file: ClusterFile = { schema: 1, clusterId, createdMillis: systemClock.wallMillis(), scribes, contacts: peers };
  return { secret, file, access };
}
