/**
 * Keeps a node from being ready while a replaced host still counts as a voter. A rollout gives up the next host when
 * all nodes are ready. If the previous host still counted, that step could end the quorum for good.
 *
 * The obvious rule is that a node is not ready while a voter that it does not list is dead. That rule fails twice:
 * - The leader removes only a voter that no live server lists. If the first node that gets the new list never became
 *   ready, a rolling update would never bring the list to the other nodes.
 * - All old nodes would be unready while a new node copies the log, and a load balancer would drop them all.
 *
 * So an old node stays ready in these two cases, and the new node alone holds the rollout back. A dead voter that a
 * node still lists is an ordinary outage, and never makes that node unready.
 */

import type { ScribeMember, StorageUuid } from '../../core/types.ts';
import { hostAndPort } from '../../net/address.ts';
import { askEach, scribesAmong } from '../../net/rpc/status-queries.ts';
import type { ScribeNode } from '../../node/scribe/node.ts';
import type { WorkerNode } from '../../node/worker/node.ts';
import type { Peering } from './peering.ts';

/** The list of peers of the server at `address`. A server without a list counts as listing every node. */
export interface ListOfPeers {
  readonly address: string;
  readonly peers: readonly string[] | undefined;
}

/** What a node knows when it decides whether it is ready. */
export interface RolloutFacts {
  readonly ownAddress: string;
  /** The addresses that this node lists, its own address included. */
  readonly listed: readonly string[];
  /** The other voters that still count, even if a change that removes them has begun. */
  readonly otherVoters: readonly (ScribeMember & { readonly isAlive: boolean })[];
  /** The lists of the servers that have answered; null if the servers have not been asked yet. */
  readonly lists: readonly ListOfPeers[] | null;
  /** True if this node has been ready since it started. */
  readonly hasServed: boolean;
  readonly leads: boolean;
}

const addressesOf = (servers: readonly { readonly address: string }[]): string[] =>
  servers.map(({ address }) => address);

/** Returns why a replaced host keeps this node from being ready, or null if none does. */
export function whyHeldBack(facts: RolloutFacts): string | null {
  const { ownAddress, listed, otherVoters, hasServed } = facts;
  const gone = addressesOf(otherVoters.filter(({ address, isAlive }) => !isAlive && !listed.includes(address)));
  if (gone.length === 0) return null;
  const stillCounts = (address: string): string =>
    `the scribe at ${address} is not among this node's peers and does not answer, but it still counts as a voter`;
  if (facts.lists === null && !hasServed) return stillCounts(gone[0]!);
  const lists = (facts.lists ?? []).filter(({ address }) => !gone.includes(address));
  const listersOf = (address: string) => lists.filter(({ peers }) => peers?.includes(address) ?? true);
  // A server that lists the dead voter but not this node has the list from before this node took the voter's place.
  for (const address of gone) {
    const outdated = new Set(
      addressesOf(listersOf(address).filter(({ peers }) => peers?.includes(ownAddress) === false)),
    );
    if (outdated.size > 0) return `${stillCounts(address)}; give the new list of peers to ${[...outdated].join(', ')}`;
  }
  const removable = gone.filter((address) => listersOf(address).length === 0);
  const newcomers = listed.filter((address) => address !== ownAddress && !addressesOf(otherVoters).includes(address));
  // If the cluster shrinks, there is no new node to hold the rollout back. The leader's node goes on serving meanwhile.
  if (removable.length <= newcomers.length || (facts.leads && hasServed)) return null;
  return `${stillCounts(removable[0]!)} until the leader has removed it`;
}

interface ReplacedHostsOptions {
  readonly peering: Peering;
  readonly scribe: ScribeNode;
  readonly own: Pick<ScribeMember, 'address' | 'storageUuid'>;
  /** Returns the addresses that this node lists now, its own address included; undefined if it has no complete list. */
  listed(): readonly string[] | undefined;
}

/** Collects the facts for `whyHeldBack` in a running node. */
export class ReplacedHosts {
  readonly #options: ReplacedHostsOptions;
  #lists: readonly ListOfPeers[] | null = null;
  /** The scribes that have answered the last poll. */
  #answered = new Set<StorageUuid>();
  #hasServed = false;

  constructor(options: ReplacedHostsOptions) {
    this.#options = options;
  }

  /** Asks the other servers for their lists. No server is asked while this node lists all voters. */
  async poll(): Promise<void> {
    const { peering, scribe, own } = this.#options;
    const listed = this.#options.listed();
    const voters = addressesOf(scribe.summary.settledVoters);
    if (listed === undefined || voters.every((address) => listed.includes(address))) {
      this.#lists = null;
      return;
    }
    const { clusterId } = scribe;
    const addresses = new Set([...voters, ...listed, ...addressesOf(scribe.status().workers)]);
    const others = [...addresses].filter((address) => hostAndPort(address) !== own.address);
    const asked = await askEach(others, { clusterId, security: await peering.callerIn(clusterId) });
    this.#answered = new Set(scribesAmong(asked).map(({ status }) => status.storageUuid));
    this.#lists = asked.flatMap(({ address, status }) =>
      status === null ? [] : { address: hostAndPort(address), peers: status.peers },
    );
  }

  /** Returns the result of `whyHeldBack`. Call this only if nothing else keeps the node from being ready. */
  whyNotReady(worker: WorkerNode | null): string | null {
    const { scribe, own } = this.#options;
    // The worker's links show that a scribe has died sooner than the next poll does.
    const view = worker?.summary.clusterView;
    const isAlive = (uuid: StorageUuid): boolean =>
      view?.scribes.find(({ storageUuid }) => storageUuid === uuid)?.isReached ?? this.#answered.has(uuid);
    const otherVoters = scribe.summary.settledVoters
      .filter(({ storageUuid }) => storageUuid !== own.storageUuid)
      .map((voter) => ({ ...voter, isAlive: isAlive(voter.storageUuid) }));
    const why = whyHeldBack({
      ownAddress: own.address,
      listed: this.#options.listed() ?? addressesOf(otherVoters),
      otherVoters,
      lists: this.#lists,
      hasServed: this.#hasServed,
      leads: view?.leads === true,
    });
    this.#hasServed ||= why === null;
    return why;
  }
}
