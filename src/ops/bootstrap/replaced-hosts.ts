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
 *
 * The leader also removes a running voter once all other nodes have taken it off their lists. The rollout waits for
 * that too, because stopping the voter before then could end the quorum, as when two nodes become one.
 *
 * Lists name voters by their addresses. So after nodes have exchanged addresses, the rollout waits until the leader has
 * recorded that. Until then, a shorter list would seem to name the voter that is to leave.
 *
 * The other shards follow such a change a little later. A node that is not ready stays so until they all have (R36). A
 * node that serves goes on serving, so that one lagging shard does not take the others out of the load balancer.
 */

import { describeLag, laggingShards } from '../../core/shard-lag.ts';
import type { ScribeMember, StorageUuid } from '../../core/types.ts';
import { hostAndPort } from '../../net/address.ts';
import { askEach, isScribe, scribesAmong } from '../../net/rpc/status-queries.ts';
import { type ScribeStatus, textsIn, type WorkerStatus } from '../../net/status/status.ts';
import type { ScribeNode } from '../../node/scribe/node.ts';
import type { WorkerNode } from '../../node/worker/node.ts';
import type { Peering } from './peering.ts';

/** The list of peers of the server at `address`. A server without a list counts as listing every node. */
export interface ListOfPeers {
  readonly address: string;
  readonly peers: readonly string[] | undefined;
  /** The voters that the server has taken off its list. */
  readonly delisted: readonly StorageUuid[];
}

interface Voter extends ScribeMember {
  readonly isAlive: boolean;
}

/** What a node knows when it decides whether it is ready. */
export interface RolloutFacts {
  readonly ownAddress: string;
  /** This node's address in the configuration. After a move, it differs from `ownAddress` for a while. */
  readonly configuredAddress: string | undefined;
  /** The addresses that this node lists, its own address included. */
  readonly listed: readonly string[];
  /** The expected number of nodes, if the list comes from a DNS name. */
  readonly peerCount?: number | undefined;
  /** The other voters that still count, even if a change that removes them has begun. */
  readonly otherVoters: readonly Voter[];
  /** The lists of this node and of the servers that have answered; null if the servers have not been asked yet. */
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
  const confused = otherVoters.find(
    ({ address, isAlive }) => isAlive && (address === ownAddress || address === facts.configuredAddress),
  );
  if (confused !== undefined && !hasServed)
    return `this node and scribe ${confused.scribeId} have both used ${confused.address}, and the leader has not yet recorded where each is now`;
  // If a voter has moved to the address of a dead voter, then a list with that address does not mean the dead voter.
  const taken = [facts.configuredAddress, ...addressesOf(otherVoters.filter(({ isAlive }) => isAlive))];
  const isDisplaced = ({ address, isAlive }: Voter): boolean => !isAlive && taken.includes(address);
  const unlisted = otherVoters.filter((voter) => !listed.includes(voter.address) || isDisplaced(voter));
  if (unlisted[0] === undefined) return whySurplusIsDown(facts);
  const stillCounts = ({ address }: ScribeMember): string =>
    `the scribe at ${address} is not among this node's peers, but it still counts as a voter`;
  if (facts.lists === null && !hasServed) return stillCounts(unlisted[0]);
  const dead = unlisted.filter(({ isAlive }) => !isAlive);
  const lists = (facts.lists ?? []).filter(
    ({ address }) => taken.includes(address) || !addressesOf(dead).includes(address),
  );
  const listersOf = (voter: Voter): readonly ListOfPeers[] =>
    isDisplaced(voter)
      ? []
      : lists.filter(({ address, peers }) => address !== voter.address && (peers?.includes(voter.address) ?? true));

  // A server that lists the dead voter but not this node has the list from before this node took the voter's place.
  for (const voter of dead) {
    const outdated = addressesOf(listersOf(voter).filter(({ peers }) => peers?.includes(ownAddress) === false));
    if (outdated.length > 0)
      return `${stillCounts(voter)}, and does not answer; give the new list to ${[...new Set(outdated)].join(', ')}`;
  }

  // If the cluster shrinks, there is no new node to hold the rollout back. The leader's node goes on serving meanwhile,
  // provided that another node stays and holds the rollout back.
  if (facts.leads && hasServed && listed.length > 1) return null;
  const isDelisted = ({ storageUuid }: ScribeMember): boolean =>
    lists.some(({ delisted }) => delisted.includes(storageUuid));

  // If half of the voters or more leave, stopping them too early ends the quorum. So the rollout waits even
  // while they still list each other.
  const isHalved = 2 * listed.length <= otherVoters.length + 1 && unlisted.some(isDelisted);
  const listers = [...new Set(addressesOf(unlisted.flatMap(listersOf)))];
  if (isHalved && listers.length > 0 && !listers.some((address) => listed.includes(address)))
    return `${stillCounts(unlisted[0])}; give the new list to ${listers.join(', ')}`;

  // While any voter is down, the leader removes no running voter.
  const leaving = otherVoters.every(({ isAlive }) => isAlive) ? unlisted.filter(isDelisted) : dead;
  const removable = leaving.filter((voter) => listersOf(voter).length === 0);
  const newcomers = listed.filter((address) => address !== ownAddress && !addressesOf(otherVoters).includes(address));
  if (removable.length <= newcomers.length) return null;
  // The leader keeps such voters, because they may only be cut off (core/worker/reconciler.ts).
  if (otherVoters.length % 2 === 0 && newcomers.length === 0 && !removable.some(isDelisted))
    return `${stillCounts(removable[0]!)}, and does not answer; list it, or if it is gone, run \`members remove\``;
  return `${stillCounts(removable[0]!)} until the leader has removed it`;
}

/**
 * A DNS name has a further address during a rollout, and keeps the old host's address for a while after that host has
 * stopped. The old host then looks like an ordinary outage, except that there are more voters than expected.
 */
function whySurplusIsDown({ peerCount, otherVoters, leads, hasServed }: RolloutFacts): string | null {
  const dead = otherVoters.find(({ isAlive }) => !isAlive);
  if (peerCount === undefined || otherVoters.length < peerCount || dead === undefined || (leads && hasServed))
    return null;
  return `there are more voters than the ${peerCount} expected, and the scribe at ${dead.address} does not answer`;
}

/** Reads the list in a server's status. The leader's spares count as listed, because the leader never removes them. */
export function listIn(address: string, status: ScribeStatus | WorkerStatus): ListOfPeers {
  const spares = isScribe(status) ? undefined : status.spares?.spares;
  const spareAddresses = Array.isArray(spares) ? textsIn(spares.map((spare) => spare?.address)) : null;
  return {
    address: hostAndPort(address),
    peers: textsIn(status.peers)?.concat(spareAddresses ?? []),
    delisted: (isScribe(status) && textsIn(status.delisted)) || [],
  };
}

/** Returns which shards lack the voters of shard 0, as far as this scribe knows; null if none does. */
function whyShardsLag({ cluster, shards = [] }: ScribeStatus): string | null {
  return cluster === undefined ? null : describeLag(laggingShards(cluster.voters, cluster, shards));
}

interface ReplacedHostsOptions {
  readonly peering: Peering;
  readonly scribe: ScribeNode;
  readonly own: Pick<ScribeMember, 'address' | 'storageUuid'>;
  /** Returns the addresses that this node lists now, its own address included; undefined if it has no complete list. */
  listed(): readonly string[] | undefined;
  readonly peerCount: number | undefined;
}

/** Collects the facts for `whyHeldBack` in a running node. */
export class ReplacedHosts {
  readonly #options: ReplacedHostsOptions;
  #lists: readonly ListOfPeers[] | null = null;
  /** The scribes that have answered the last poll. */
  #answered = new Set<StorageUuid>();
  #hasServed = false;
  /** The last result of `whyNotReady` was null. */
  #isReady = false;

  constructor(options: ReplacedHostsOptions) {
    this.#options = options;
  }

  /** Asks the other servers for their lists, if this node does not list all voters, or there are too many voters. */
  async poll(): Promise<void> {
    const { peering, scribe, own, peerCount = Number.POSITIVE_INFINITY } = this.#options;
    const listed = this.#options.listed();
    const voters = addressesOf(scribe.summary.settledVoters);
    const listsAll = new Set(listed?.filter((address) => voters.includes(address))).size === voters.length;
    // A node without a worker learns only from these answers which voters are alive.
    if (listed === undefined || (listsAll && voters.length <= peerCount)) {
      this.#lists = null;
      return;
    }
    const { clusterId } = scribe;
    const addresses = new Set([...voters, ...listed, ...addressesOf(scribe.status().workers)]);
    const others = [...addresses].filter((address) => hostAndPort(address) !== own.address);
    const asked = await askEach(others, { clusterId, security: await peering.callerIn(clusterId) });
    this.#answered = new Set(scribesAmong(asked).map(({ status }) => status.storageUuid));
    const answers = asked.flatMap(({ address, status }) => (status === null ? [] : listIn(address, status)));
    this.#lists = [listIn(own.address, scribe.status()), ...answers];
  }

  /** Returns why a replaced host still counts. Call this only if nothing else keeps the node from being ready. */
  whyNotReady(worker: WorkerNode | null): string | null {
    const why = this.#whyHeldBack(worker) ?? (this.#isReady ? null : whyShardsLag(this.#options.scribe.status()));
    this.#isReady = why === null;
    return why;
  }

  #whyHeldBack(worker: WorkerNode | null): string | null {
    const { scribe, own, peerCount } = this.#options;
    // The worker's links show that a scribe has died sooner than the next poll does.
    const view = worker?.summary.clusterView;
    const isAlive = (uuid: StorageUuid): boolean =>
      view?.scribes.find(({ storageUuid }) => storageUuid === uuid)?.isReached ?? this.#answered.has(uuid);
    const { settledVoters } = scribe.summary;
    const otherVoters = settledVoters
      .filter(({ storageUuid }) => storageUuid !== own.storageUuid)
      .map((voter) => ({ ...voter, isAlive: isAlive(voter.storageUuid) }));
    const listed = this.#options.listed();
    if (listed === undefined) return null;
    const why = whyHeldBack({
      ownAddress: own.address,
      configuredAddress: settledVoters.find(({ storageUuid }) => storageUuid === own.storageUuid)?.address,
      listed,
      peerCount,
      otherVoters,
      lists: this.#lists,
      hasServed: this.#hasServed,
      leads: view?.leads === true,
    });
    this.#hasServed ||= why === null;
    return why;
  }
}
