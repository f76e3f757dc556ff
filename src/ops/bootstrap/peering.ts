/** What a server has before it has a cluster: its peers, and the secret by which they know each other. */
import { type Logger, silentLogger } from '../../base/log.ts';
import { askEach, scribesAmong } from '../../net/rpc/status-queries.ts';
import { LOOPBACK_ONLY, type Security } from '../../net/security.ts';
import type { ScribeStatus } from '../../net/status/status.ts';
import type { CertifiedName } from '../../net/tls/certified-name.ts';
import type { Secret } from '../../net/tls/secret.ts';
import type { Peer } from './forming.ts';
import { ask, NO_CLUSTER, type ReceivedAnswer } from './peer-query.ts';
import { PeerWaiter } from './peer-waiter.ts';
import type { OptionNames } from './peers.ts';

interface PeeringOptions {
  /** The scribes, without that of this server. */
  readonly others: readonly Peer[];
  /** Null only without others: then there is no TLS. */
  readonly secret: Secret | null;
  readonly names: OptionNames;
  readonly log: Logger;
  readonly signal: AbortSignal;
}

export class Peering {
  readonly others: readonly Peer[];
  readonly secret: Secret | null;
  readonly names: OptionNames;
  readonly log: Logger;
  readonly waiter: PeerWaiter;
  readonly #callers = new Map<string, Promise<Security>>();

  constructor({ others, secret, names, log, signal }: PeeringOptions) {
    this.others = others;
    this.secret = secret;
    this.names = names;
    this.log = log;
    this.waiter = new PeerWaiter(log, signal);
  }

  async securityOf(name: CertifiedName, hosts: readonly string[] = [], log = silentLogger): Promise<Security> {
    return (await this.secret?.securityOf(name, hosts, log)) ?? LOOPBACK_ONLY;
  }

  /** For questions to the servers of a cluster. */
  callerIn(clusterId: string): Promise<Security> {
    const caller = this.#callers.get(clusterId) ?? this.securityOf({ clusterId, role: 'client', id: 'peer' });
    this.#callers.set(clusterId, caller);
    return caller;
  }

  /** A scribe that has moved answers under its old id. One with the id of another peer was reached by mistake. */
  ask(peers = this.others): Promise<ReceivedAnswer[]> {
    return Promise.all(
      peers.map(async (peer) => {
        this.waiter.begin();
        const heard = await ask(peer, await this.callerIn(NO_CLUSTER), this.waiter.signal);
        const { scribeId } = heard;
        const isAnother = scribeId !== peer.scribeId && this.others.some((other) => other.scribeId === scribeId);
        return isAnother ? { ...peer, kind: 'silent', why: `scribe ${scribeId} is there` } : heard;
      }),
    );
  }

  /** Of those who have answered that they are in this cluster. */
  async statusesOf(answers: readonly ReceivedAnswer[], clusterId: string): Promise<ScribeStatus[]> {
    const inside = answers.filter((answer) => answer.kind === 'formatted' && answer.clusterId === clusterId);
    if (inside.length === 0) return [];
    const addresses = inside.map(({ address }) => address);
    const asked = await askEach(addresses, { clusterId, security: await this.callerIn(clusterId) });
    return scribesAmong(asked).map(({ status }) => status);
  }
}
