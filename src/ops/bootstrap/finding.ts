/** How a worker finds the cluster that the peers have formed. */
import { silentLogger } from '../../base/log.ts';
import { askEach, scribesAmong } from '../../net/rpc/status-queries.ts';
import { ask, type Heard } from './asking.ts';
import { clusterAmong, type Peer, whyNotFirstLeader } from './forming.ts';
import type { OwnSecurity, Secret } from './secret.ts';
import type { Waiting } from './waiting.ts';

export const askAll = (peers: readonly Peer[], security: OwnSecurity): Promise<Heard[]> =>
  Promise.all(peers.map((peer) => ask(peer, security)));

export interface Finding {
  readonly peers: readonly Peer[];
  readonly secret: Secret;
  /** With a certificate for no cluster. */
  readonly security: OwnSecurity;
  readonly waiting: Waiting;
  /** Asked only while the cluster has never had a leader: why it must not begin, or null. */
  readonly whyNotBegin?: (() => Promise<string | null>) | undefined;
}

/** Resolves when there is a cluster that a worker may lead. `localHost`: the address by which the scribes see this machine. */
export async function findCluster(
  finding: Finding,
): Promise<{ readonly clusterId: string; readonly localHost: string }> {
  const { peers, secret, security, waiting, whyNotBegin } = finding;
  let reader: OwnSecurity | null = null;
  for (;;) {
    const answers = await askAll(peers, security);
    const clusterId = clusterAmong(answers);
    if (typeof clusterId !== 'string') {
      await waiting.pause(clusterId.why);
      continue;
    }
    const formatted = answers.filter(({ kind }) => kind === 'formatted');
    const found = { clusterId, localHost: formatted[0]?.localHost ?? '' };
    const late = whyNotFirstLeader(answers);
    if (late === null && whyNotBegin === undefined) return found;
    if (reader?.credentials.name.clusterId !== clusterId)
      reader = await secret.securityOf({ clusterId, role: 'client', id: 'starting-worker' }, [], silentLogger);
    const addresses = formatted.map(({ address }) => address);
    const scribes = scribesAmong(await askEach(addresses, { clusterId, security: reader }));
    const wasLed = scribes.some(({ status }) => status.tail.index > 1);
    const why = wasLed ? null : (late ?? (await whyNotBegin?.()) ?? null);
    if (why === null) return found;
    await waiting.pause(why);
  }
}
