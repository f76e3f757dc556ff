/**
 * Reads which voters the operator wants from the options of the nodes (R34). The operator changes those options one node
 * at a time, and any node may have a stale list or a wrong answer from DNS. So the operator's *declaration* is what a
 * majority of the voters say. A silent voter says nothing, and the options of a node without a vote never count. So
 * neither a partition nor an extra copy of the program can change the declaration.
 */
import { isMember, majority } from '../quorum.ts';
import type { ScribeMember } from '../types.ts';
import { type AnsweringScribe, answerOf, type Observation } from './observation.ts';

type Seen = Pick<Observation, 'configuration' | 'scribes'>;
type Listing = AnsweringScribe & { readonly peers: readonly string[] };

const hasList = (scribe: AnsweringScribe): scribe is Listing => scribe.peers !== null;

export class Declaration {
  /** The declared number of voters; null while no majority agrees on a number. */
  readonly count: number | null;
  readonly #seen: Seen;
  /** The voters that have answered with a list. */
  readonly #voters: readonly Listing[];
  readonly #majority: number;

  constructor(seen: Seen) {
    const { scribes } = seen.configuration;
    this.#seen = seen;
    this.#majority = majority(scribes.length);
    const answers = scribes.flatMap((voter) => answerOf(seen, voter) ?? []).filter(hasList);
    this.#voters = answers.map((voter) => ({ ...voter, peers: this.#completed(voter, answers) }));
    // A fixed list that is shorter than the number of listed voters contradicts the other lists.
    const listedCount = scribes.filter((voter) => this.lists(voter)).length;
    const counts = this.#voters.flatMap(
      ({ peers, peerCount }) => peerCount ?? (peers.length < listedCount ? [] : peers.length),
    );
    this.count = counts.find((count) => counts.filter((other) => other === count).length >= this.#majority) ?? null;
  }

  /** True if no voter has a list, so that the operator manages the members by commands. */
  get isEmpty(): boolean {
    return this.#voters.length === 0;
  }

  /** True if a majority of the voters list this scribe. */
  lists(scribe: ScribeMember): boolean {
    return this.listersOf(scribe).length >= this.#majority;
  }

  /** True if a majority of the voters have lists without this scribe. */
  omits(scribe: ScribeMember): boolean {
    return this.#voters.length - this.listersOf(scribe).length >= this.#majority;
  }

  /** Returns the voters that list this scribe. */
  listersOf(scribe: ScribeMember): readonly ScribeMember[] {
    return this.#voters.filter(({ peers }) => this.names(peers, scribe));
  }

  /**
   * True if `peers` names the scribe, by an address at which the scribe answers or by its configured address. The
   * configured address does not count if another member has moved to that address.
   */
  names(peers: readonly string[], { storageUuid, address }: ScribeMember): boolean {
    const { scribes, configuration } = this.#seen;
    if (scribes.some((scribe) => scribe.storageUuid === storageUuid && peers.includes(scribe.address))) return true;
    const isTaken = scribes.some((scribe) => scribe.address === address && isMember(configuration, scribe.storageUuid));
    return peers.includes(address) && !isTaken;
  }

  /** True if the voter's own options say that it is to leave. */
  isLeaving(voter: ScribeMember): boolean {
    return !this.listersOf(voter).some(({ storageUuid }) => storageUuid === voter.storageUuid);
  }

  /**
   * A fixed list may leave out the node's own address, which is then added here. But a voter that has the very list of
   * another voter was given the list of those that stay, and is to leave. Two lists of only the others are never equal.
   */
  #completed(voter: Listing, all: readonly Listing[]): readonly string[] {
    const { peers, peerCount, address } = voter;
    const isShared = all.some((other) => other !== voter && `${other.peers.toSorted()}` === `${peers.toSorted()}`);
    return peerCount !== null || isShared || this.names(peers, voter) ? peers : [...peers, address];
  }
}
