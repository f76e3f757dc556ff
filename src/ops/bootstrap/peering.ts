/**
 * The context that all steps of the bootstrap share. Before a server belongs to a cluster, it has only the addresses of
 * its peers, and a shared secret or certificates from an authority. `Peering` queries the peers with those.
 */
import { type Logger, silentLogger } from '../../base/log.ts';
import { askEach, scribesAmong } from '../../net/rpc/status-queries.ts';
import type { Security } from '../../net/security.ts';
import type { ScribeStatus } from '../../net/status/status.ts';
import type { CertifiedName } from '../../net/tls/certified-name.ts';
import type { Secret } from '../../net/tls/secret.ts';
import type { Peer } from './forming.ts';
import type { IssuedCertificates } from './issued-certificates.ts';
import { ask, NO_CLUSTER, type ReceivedAnswer } from './peer-query.ts';
import { PeerWaiter } from './peer-waiter.ts';
import type { OptionNames } from './peers.ts';

interface PeeringOptions {
  /** The scribes in the list of peers, except this server's own scribe. */
  readonly others: readonly Peer[];
  /** At most one of `secret` and `certificates` is set. Without both, TLS is off. */
  readonly secret: Secret | null;
  readonly certificates?: IssuedCertificates | undefined;
  /** Whether other machines may connect although TLS is off. */
  readonly insecure?: boolean | undefined;
  readonly names: OptionNames;
  readonly log: Logger;
  readonly signal: AbortSignal;
}

export class Peering {
  readonly others: readonly Peer[];
  readonly secret: Secret | null;
  readonly certificates: IssuedCertificates | undefined;
  readonly #insecure: boolean;
  readonly names: OptionNames;
  readonly log: Logger;
  readonly waiter: PeerWaiter;
  readonly #callers = new Map<string, Promise<Security>>();

  constructor({ others, secret, certificates, insecure = false, names, log, signal }: PeeringOptions) {
    this.others = others;
    this.secret = secret;
    this.certificates = certificates;
    this.#insecure = insecure;
    this.names = names;
    this.log = log;
    this.waiter = new PeerWaiter(log, signal);
  }

  get usesTls(): boolean {
    return this.secret !== null || this.certificates !== undefined;
  }

  /** Returns TLS settings for acting as `name`. Only a secret gives a certificate for exactly that name. */
  async securityOf(name: CertifiedName, hosts: readonly string[] = [], log = silentLogger): Promise<Security> {
    if (this.secret !== null) return await this.secret.securityOf(name, hosts, log);
    return { credentials: this.certificates?.credentialsFor(name.role) ?? null, insecure: this.#insecure };
  }

  /** Returns the TLS settings with which this server queries the servers of a cluster. The settings are cached. */
  callerIn(clusterId: string): Promise<Security> {
    const caller = this.#callers.get(clusterId) ?? this.securityOf({ clusterId, role: 'client', id: 'peer' });
    this.#callers.set(clusterId, caller);
    return caller;
  }

  /**
   * Asks `peers`, in parallel, whether they are blank or belong to a cluster (peer-query.ts).
   *
   * A peer may answer with another scribe id than expected, because a scribe that has moved keeps its old id. Such an
   * answer is accepted, unless the id is that of another listed peer. In that case the address has led to the wrong
   * server, and the queried peer counts as silent.
   */
  ask(peers = this.others): Promise<ReceivedAnswer[]> {
    return Promise.all(
      peers.map(async (peer) => {
        this.waiter.begin();
        const answer = await ask(peer, await this.callerIn(NO_CLUSTER), this.waiter.signal);
        const { scribeId } = answer;
        const isAnother = scribeId !== peer.scribeId && this.others.some((other) => other.scribeId === scribeId);
        return isAnother ? { ...peer, kind: 'silent', why: `scribe ${scribeId} is there` } : answer;
      }),
    );
  }

  /** Fetches the full status of each peer that belongs to the cluster `clusterId` according to `answers`. */
  async statusesOf(answers: readonly ReceivedAnswer[], clusterId: string): Promise<ScribeStatus[]> {
    const inside = answers.filter((answer) => answer.kind === 'formatted' && answer.clusterId === clusterId);
    if (inside.length === 0) return [];
    const addresses = inside.map(({ address }) => address);
    const asked = await askEach(addresses, { clusterId, security: await this.callerIn(clusterId) });
    return scribesAmong(asked).map(({ status }) => status);
  }
}
