/**
 * The input of the reconciler (reconciler.ts): what a leader sees of the scribes at one time, and what the nodes' lists
 * of peers say about each voter.
 */
import { isMember, membersOf } from '../quorum.ts';
import type { LaggingShard } from '../shard-lag.ts';
import type { Configuration, ScribeMember, StorageUuid, Term } from '../types.ts';
import type { ZoneOf } from '../zones.ts';

/** A scribe that has answered the leader. `address` is the address at which the leader has asked. */
export interface AnsweringScribe extends ScribeMember {
  /** The scribe's list of peers, including its own address. Null if the scribe has no list. */
  readonly peers: readonly string[] | null;
  /** The members that were on the scribe's list of peers earlier, and that have been taken off the list. */
  readonly delisted: readonly StorageUuid[];
  /** A number that changes whenever the scribe has copied more of the log or of the blobs. */
  readonly progress: number;
  /** The time since the scribe's last start. */
  readonly runsMillis: number;
  /** False if the scribe's disk is full or has failed. */
  readonly canStore: boolean;
}

export interface Observation {
  readonly term: Term;
  /** The newest configuration in the leader's log. */
  readonly configuration: Configuration;
  readonly isCommitted: boolean;
  /** The members that this leader or any other worker reaches, at any address. All other members are *silent*. */
  readonly alive: ReadonlySet<StorageUuid>;
  /** The scribes that keep up with this leader, and whose data is complete and undamaged. */
  readonly healthy: ReadonlySet<StorageUuid>;
  /** False if some learner has not reported its list of peers and the scribes that it reaches. */
  readonly hasAllWorkerAnswers: boolean;
  readonly scribes: readonly AnsweringScribe[];
  /** The lists of the workers that have no scribe in their node. */
  readonly workerLists: readonly { readonly workerId: string; readonly peers: readonly string[] }[];
  /** The scribes that have lately asked to become members, in the order of their first requests. */
  readonly newcomers: readonly ScribeMember[];
  /** The addresses that the operator has given for spares. */
  readonly spareAddresses: readonly string[];
  /** The spares that answer at those addresses and can store a log. They are blank, or have already begun to join. */
  readonly spares: readonly ScribeMember[];
  readonly zoneOf: ZoneOf;
  /** The other shards that do not have this configuration's voters yet. */
  readonly laggingShards?: readonly LaggingShard[];
}

/** Returns the scribe's answer, if the scribe has answered at the address that it gives as its own. */
export const answerOf = (seen: Observation, { storageUuid, address }: ScribeMember): AnsweringScribe | undefined =>
  seen.scribes.find((scribe) => scribe.storageUuid === storageUuid && scribe.address === address);

interface PeerList {
  /** How messages name the server that has this list. */
  readonly name: string;
  /** The scribe that has this list; null for a worker's list. */
  readonly owner: StorageUuid | null;
  /** Null if the list is not known. An unknown list may name any voter, so it counts as naming all voters. */
  readonly peers: readonly string[] | null;
  readonly delisted: readonly StorageUuid[];
}

/**
 * The lists of peers that count: those of the live members, of the newcomers, and of the workers without a scribe. The
 * list of a removed scribe does not count, or two removed scribes that still run would keep each other listed.
 */
export class PeerLists {
  readonly #seen: Observation;
  readonly #lists: readonly PeerList[];

  constructor(seen: Observation) {
    const members = membersOf(seen.configuration).filter(({ storageUuid }) => seen.alive.has(storageUuid));
    const newcomers = seen.newcomers.filter((newcomer) => answerOf(seen, newcomer) !== undefined);
    const ofScribes = [...members, ...newcomers].map(({ scribeId, storageUuid }) => {
      const { peers = null, delisted = [] } = seen.scribes.find((scribe) => scribe.storageUuid === storageUuid) ?? {};
      return { name: scribeId, owner: storageUuid, peers, delisted };
    });
    const ofWorkers = seen.workerLists.map(({ workerId, peers }) => ({
      name: `worker ${workerId}`,
      owner: null,
      peers,
      delisted: [],
    }));
    this.#seen = seen;
    this.#lists = [...ofScribes, ...ofWorkers];
  }

  /** True if no server has a list, so that the operator manages the members by commands. */
  get isEmpty(): boolean {
    return this.#lists.every(({ peers }) => peers === null);
  }

  /**
   * True if `peers` names the scribe, by an address at which the scribe answers or by its configured address. The
   * configured address does not count if another member has moved to that address.
   */
  names(peers: readonly string[] | null, { storageUuid, address }: ScribeMember): boolean {
    if (peers === null) return true;
    const { scribes, configuration } = this.#seen;
    if (scribes.some((scribe) => scribe.storageUuid === storageUuid && peers.includes(scribe.address))) return true;
    const isTaken = scribes.some((scribe) => scribe.address === address && isMember(configuration, scribe.storageUuid));
    return peers.includes(address) && !isTaken;
  }

  /** Returns the names of the servers that list the voter. Every scribe lists itself, so its own list says nothing. */
  listersOf(voter: ScribeMember): readonly string[] {
    return this.#others(voter)
      .filter(({ peers }) => this.names(peers, voter))
      .map(({ name, peers }) => (peers === null ? `${name} (whose list of peers is not known)` : name));
  }

  /** True if no other server lists the voter, and the voter is no former spare. */
  isUnlisted(voter: ScribeMember): boolean {
    return this.listersOf(voter).length === 0 && !this.#seen.spareAddresses.includes(voter.address);
  }

  /** True if some other scribe has listed the voter earlier, and has taken the voter off its list. */
  isDelisted(voter: ScribeMember): boolean {
    return this.#others(voter).some(({ delisted }) => delisted.includes(voter.storageUuid));
  }

  /** True if every list names all of these scribes. */
  agreeOn(...scribes: readonly ScribeMember[]): boolean {
    return this.#lists.every(({ peers }) => scribes.every((scribe) => this.names(peers, scribe)));
  }

  /**
   * True if every voter has been taken off some list. Such lists describe no cluster. They arise if the nodes are
   * restarted without their peers by mistake, so that each node lists only itself.
   */
  get areContradictory(): boolean {
    return this.#seen.configuration.scribes.every((voter) =>
      this.#lists.some(({ peers, delisted }) => delisted.includes(voter.storageUuid) && !this.names(peers, voter)),
    );
  }

  /** Returns the length of the longest list, apart from the voter's own list. */
  longestWithout(voter: ScribeMember): number {
    return Math.max(0, ...this.#others(voter).map(({ peers }) => peers?.length ?? 0));
  }

  /** Whether another server is known to list the scribe. Null if no known list does, but some list is not known. */
  isKnownToBeListed(scribe: ScribeMember): boolean | null {
    const lists = this.#others(scribe);
    if (lists.some(({ peers }) => peers !== null && this.names(peers, scribe))) return true;
    const { configuration, alive } = this.#seen;
    const areAllAlive = configuration.scribes.every(({ storageUuid }) => alive.has(storageUuid));
    return areAllAlive && lists.every(({ peers }) => peers !== null) ? false : null;
  }

  #others({ storageUuid }: ScribeMember): readonly PeerList[] {
    return this.#lists.filter(({ owner }) => owner !== storageUuid);
  }
}
