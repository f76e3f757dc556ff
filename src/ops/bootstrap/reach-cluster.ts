/** Lets a program or a command reach a cluster without a cluster file, from only some scribes' addresses. */

import { systemClock } from '../../base/clock.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import { silentLogger } from '../../base/log.ts';
import { MAX_PEERS } from '../../core/limits.ts';
import { expandNames } from '../../net/name-lookup.ts';
import { askEach, reasonWithout, refusalAmong, scribesAmong } from '../../net/rpc/status-queries.ts';
import type { Access, Security } from '../../net/security.ts';
import type { Secret } from '../../net/tls/secret.ts';
import { newestAmong } from '../operator/control/members.ts';
import type { ClusterFile } from '../operator/files/cluster-file.ts';
import { type Answer, clusterAmong, describe } from './forming.ts';
import { ask, NO_CLUSTER } from './peer-query.ts';
import { peersAt } from './peers.ts';

/** A wrong secret must not look like an outage. So a peer that runs, but is not trusted, decides the error. */
function whyNoAnswer(answers: readonly Answer[]): ScriptoriumError {
  const untrusted = answers.flatMap((answer) => (answer.kind === 'silent' && answer.isUntrusted ? answer : []));
  if (untrusted.length === 0) return new ScriptoriumError('UNREACHABLE', answers.map(describe).join('; '));
  const addresses = untrusted.map(({ address }) => address).join(', ');
  const reasons = [...new Set(untrusted.map(({ address, why }) => reasonWithout(address, why)))].join('; ');
  const message = `a server runs at ${addresses}, but a certificate was refused (${reasons}); check the secret or certificates on both sides`;
  return new ScriptoriumError('BAD_CERTIFICATE', message);
}

/**
 * Queries the peers once. Returns a cluster file built from the peers' answers, and an `access` for connecting to the
 * cluster: as an admin if `trust` is a secret, and otherwise with the given TLS settings. Rejects with UNREACHABLE if
 * no peer answers as a member of a cluster, or if the peers belong to different clusters. Rejects with
 * BAD_CERTIFICATE if the peers that run have another secret or authority than `trust`, or a certificate has expired.
 *
 * @param option - How error messages spell the option that gave `peers`.
 */
export async function askForCluster(peers: readonly string[], trust: Secret | Security, option = 'peers') {
  const securityIn = async (clusterId: string): Promise<Security> =>
    'securityOf' in trust
      ? await trust.securityOf({ clusterId, role: 'admin', id: 'operator' }, [], silentLogger)
      : trust;
  const asking = await securityIn(NO_CLUSTER);
  const addresses = (await expandNames(peers)).slice(0, MAX_PEERS);
  const answers = await Promise.all(peersAt(addresses, option, MAX_PEERS).map((peer) => ask(peer, asking)));
  if (answers.every(({ kind }) => kind === 'silent')) throw whyNoAnswer(answers);
  const clusterId = clusterAmong(answers);
  if (typeof clusterId !== 'string') throw new ScriptoriumError('UNREACHABLE', clusterId.why);
  const access: Access = { clusterId, security: await securityIn(clusterId) };
  const asked = await askEach(addresses, access);
  const met = scribesAmong(asked);
  if (met.length === 0) throw refusalAmong(asked) ?? new ScriptoriumError('UNREACHABLE', 'no scribe gives its status');
  // Scribes on new disks know no members. They are listed instead, so that `check` can ask them why they wait.
  const members = newestAmong(met)?.scribes ?? [];
  const waiting = met.map(({ address, status: { scribeId, storageUuid } }) => ({ scribeId, storageUuid, address }));
  const scribes = members.length > 0 ? members : waiting;
  const file: ClusterFile = { schema: 1, clusterId, createdMillis: systemClock.wallMillis(), scribes, contacts: peers };
  return { file, access };
}
