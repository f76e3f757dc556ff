/**
 * The context that all steps of the bootstrap share. Before a server belongs to a cluster, it has only the addresses of
 * its peers, and a shared secret or certificates from an authority. `Peering` queries the peers with those.
 */
import { type Logger, silentLogger } from '../../base/log.ts';
import { Peers } from '../../net/rpc/peers.ts';
import { scribesAmong } from '../../net/rpc/status-queries.ts';
import type { Security } from '../../net/security.ts';
import type { ScribeStatus } from '../../net/status/status.ts';
import type { CertifiedName } from '../../net/tls/certified-name.ts';
import type { Secret } from '../../net/tls/secret.ts';
import type { MetScribe } from '../operator/control/members.ts';
import type { Answer, Peer } from './forming.ts';
import type { IssuedCertificates } from './issued-certificates.ts';
import type { PeerName } from './peer-name.ts';
import { ask, NO_CLUSTER, type ReceivedAnswer } from './peer-query.ts';
import { PeerWaiter } from './peer-waiter.ts';
import { type OptionNames, peerAt } from './peers.ts';

/** Who answers at an address. */
interface Identified {
  readonly answer: Answer;
  /** The disk at this address; null if it is unknown, or does not belong to the cluster in question. */
  readonly storageUuid: string | null;
  /** Absent unless the scribe runs and has given its status. */
  readonly met?: MetScribe;
}

interface PeeringOptions {
  /** The list of peers as the user has given it. */
  readonly peers: readonly string[];
  /** The scribes in the list of peers, except this server's own scribe. */
  readonly others: readonly Peer[];
  /** The DNS name that stands for all peers, in place of `others`; null for a fixed list. */
  readonly name: PeerName | null;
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
  readonly name: PeerName | null;
  /** The address of this server's own scribe among the addresses of `name`. Set it as soon as it is known. */
  ownAddress: string | undefined;
  readonly #peers: readonly string[];
  readonly #others: readonly Peer[];
  readonly secret: Secret | null;
  readonly certificates: IssuedCertificates | undefined;
  readonly #insecure: boolean;
  readonly names: OptionNames;
  readonly log: Logger;
  readonly waiter: PeerWaiter;
  readonly #callers = new Map<string, Promise<Security>>();

  constructor({ peers, others, name, secret, certificates, insecure = false, names, log, signal }: PeeringOptions) {
    this.name = name;
    this.#peers = peers;
    this.#others = others;
    this.secret = secret;
    this.certificates = certificates;
    this.#insecure = insecure;
    this.names = names;
    this.log = log;
    this.waiter = new PeerWaiter(log, signal);
  }

  /** The listed scribes, except this server's own scribe. With a DNS name they change, so do not keep the result. */
  get others(): readonly Peer[] {
    return this.name?.addresses.filter((address) => address !== this.ownAddress).map(peerAt) ?? this.#others;
  }

  /** The addresses that the options name now. Empty if a DNS name has more addresses than can be followed. */
  get listed(): readonly string[] {
    return this.name === null ? this.#peers : this.name.isCut ? [] : this.name.addresses;
  }

  /** Whether the options name other scribes, even if DNS gives none at the moment. */
  get hasOthers(): boolean {
    return this.name !== null || this.#others.length > 0;
  }

  /** How many voters the options of a scribe declare. */
  get declaredCount(): number {
    return this.name?.count ?? this.#others.length + 1;
  }

  /** How many peers of a scribe are missing from `others`, because the DNS name has too few addresses. */
  get unknownCount(): number {
    return Math.max(0, this.declaredCount - this.others.length - 1);
  }

  /** Says why `others` may lack a peer; null if the list is complete. */
  get whyIncomplete(): string | null {
    return this.name?.whyIncomplete ?? null;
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

  /** Asks one peer whether it is blank or belongs to a cluster (peer-query.ts). */
  async askOne(peer: Peer, callerClusterId = NO_CLUSTER): Promise<ReceivedAnswer> {
    return await ask(peer, await this.callerIn(callerClusterId), this.waiter.signal);
  }

  /** Like `askOne`, but also tells a blank peer that a voter runs at `ownAddress`. */
  async call(peer: Peer, ownAddress: string): Promise<ReceivedAnswer> {
    return await ask(peer, await this.callerIn(NO_CLUSTER), this.waiter.signal, ownAddress);
  }

  /**
   * Asks `peers` in parallel, as a step of a wait for them.
   *
   * A peer may answer with any scribe id, because a scribe that has moved keeps its id. But one scribe must not count
   * twice. If several addresses lead to the same scribe, all but the first of them count as silent.
   */
  async ask(peers = this.others): Promise<ReceivedAnswer[]> {
    if (peers.length > 0) this.waiter.begin();
    const answers = await Promise.all(peers.map((peer) => this.askOne(peer)));
    return answers.map((answer, at) => {
      if (answer.kind !== 'formatted') return answer;
      const { scribeId, clusterId } = answer;
      const first = answers.find(
        (other) => other.kind === 'formatted' && other.clusterId === clusterId && other.scribeId === scribeId,
      )!;
      const why = `scribe ${scribeId} is there, which also answers at ${first.address}`;
      return first === answer ? answer : { ...peers[at]!, kind: 'silent', why };
    });
  }

  /** Finds out in parallel which disk of the cluster `clusterId` answers at the address of each of `peers`. */
  identify(peers: readonly Peer[], clusterId: string): Promise<Identified[]> {
    return Promise.all(
      peers.map(async (peer): Promise<Identified> => {
        const answer = await this.askOne(peer);
        if (answer.kind !== 'formatted' || answer.clusterId !== clusterId) return { answer, storageUuid: null };
        const [met] = answer.starting === undefined ? await this.statusesAt([peer], clusterId) : [];
        if (met !== undefined) return { answer, storageUuid: met.status.storageUuid, met };
        // A scribe that has no status yet names its disk to a caller with a certificate of its own cluster.
        const again = answer.starting === undefined ? await this.askOne(peer, clusterId) : answer;
        const starting = again.kind === 'formatted' && again.clusterId === clusterId ? again.starting : undefined;
        return { answer: { ...answer, starting }, storageUuid: starting?.storageUuid ?? null };
      }),
    );
  }

  /** Returns the running scribes of the cluster `clusterId` among `peers`. Returns early if the server is stopped. */
  async statusesAt(peers: readonly Peer[], clusterId: string): Promise<MetScribe[]> {
    const access = { clusterId, security: await this.callerIn(clusterId) };
    if (this.waiter.signal.aborted) return [];
    const links = new Peers(access, this.waiter.signal);
    const asked = links.at(peers.map(({ address }) => address)).map((link) => link.status());
    return scribesAmong(await Promise.all(asked).finally(links.close));
  }

  /** Fetches the full status of each peer that belongs to the cluster `clusterId` according to `answers`. */
  async statusesOf(answers: readonly ReceivedAnswer[], clusterId: string): Promise<ScribeStatus[]> {
    const inside = answers.filter((answer) => answer.kind === 'formatted' && answer.clusterId === clusterId);
    return (await this.statusesAt(inside, clusterId)).map(({ status }) => status);
  }
}
