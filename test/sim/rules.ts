/**
 * Checks the invariants of the whole cluster over the entire history of a run. Each term has at most one leader. Every
 * leader holds the entries that were chosen before its term (see ghost.ts). No server calls an entry committed unless
 * it is chosen. These checks share no code with the core.
 */
import type { Configuration } from '../../src/core/types.ts';
import { elects } from './agreement.ts';
import type { Ghost } from './ghost.ts';
import { covering, describeId, idOf, isBelow, type LogNode, notBehind } from './log-tree.ts';
import { demand } from './violation.ts';

interface Leadership {
  readonly term: number;
  readonly incarnation: string;
  /** End of the leader's log when it was elected, before its no-op. */
  readonly inherited: LogNode | null;
  tip: LogNode | null;
}

export class Rules {
  readonly ghost: Ghost;
  readonly #leaders = new Map<number, Leadership>();
  /** The votes that were granted, by term and scribe: to which worker, and where the scribe's log ended. */
  readonly #grants = new Map<number, Map<string, { readonly incarnation: string; readonly tip: LogNode | null }>>();

  #mayHaveLostCommits = false;

  constructor(ghost: Ghost) {
    this.ghost = ghost;
  }

  /**
   * Switches off the checks of committed entries, because a quorum of disks was rolled back and entries may be lost.
   */
  allowLostCommits(): void {
    this.#mayHaveLostCommits = true;
  }

  get mayHaveLostCommits(): boolean {
    return this.#mayHaveLostCommits;
  }

  get elections(): number {
    return this.#leaders.size;
  }

  leaderOf(term: number): Leadership | undefined {
    return this.#leaders.get(term);
  }

  /** Records an election. The worker must have a vote quorum in one of the configurations `inForce`. */
  elected(term: number, incarnation: string, inherited: LogNode | null, inForce: readonly Configuration[]): void {
    const other = this.#leaders.get(term);
    demand(
      other === undefined,
      'one-leader-per-term',
      () => `${incarnation} and ${other?.incarnation} in term ${term}`,
    );
    const leader = { term, incarnation, inherited, tip: inherited };
    this.#leaders.set(term, leader);
    this.#complete(leader, this.ghost.nodes.length - 1);
    const grants = this.#grants.get(term);
    const voted = (uuid: string): boolean => {
      const grant = grants?.get(uuid);
      return grant?.incarnation === incarnation && notBehind(idOf(inherited), idOf(grant.tip));
    };
    const who = (): string => `${incarnation} leads term ${term} from ${describeId(idOf(inherited))}`;
    const elected = inForce.some((configuration) => elects(configuration, voted));
    demand(elected, 'leader-without-votes', who);
  }

  /** Checks that a leader that resumes its term continues from where its log ended (R8). */
  resumed(term: number, incarnation: string, from: LogNode | null): void {
    const { tip } = this.leads(term, incarnation);
    const who = (): string => `${incarnation} leads on in term ${term} from ${describeId(idOf(from))}`;
    demand(tip === from, 'leader-rewrites-log', who);
  }

  /** Checks that a worker that acts as the leader of `term` was elected in that term. */
  leads(term: number, incarnation: string): Leadership {
    const leader = this.#leaders.get(term);
    demand(
      leader?.incarnation === incarnation,
      'one-leader-per-term',
      () => `${incarnation} acts as leader of term ${term}`,
    );
    return leader;
  }

  granted(storageUuid: string, term: number, incarnation: string, tip: LogNode | null): void {
    const inTerm = this.#grants.get(term) ?? new Map();
    this.#grants.set(term, inTerm);
    const before = inTerm.get(storageUuid);
    const once = before === undefined || before.incarnation === incarnation;
    demand(once, 'two-votes-in-a-term', () => `${storageUuid} in term ${term}`);
    if (before === undefined) inTerm.set(storageUuid, { incarnation, tip });
  }

  /** An append became durable on a scribe whose durable term is the entry's. */
  accepted(storageUuid: string, node: LogNode): void {
    if (this.#mayHaveLostCommits) return;
    const known = this.ghost.nodes.length;
    if (this.ghost.accepted(storageUuid, node, this.#leaders.get(node.term)?.tip ?? node)) this.#completeAll(known);
  }

  /** A leader has appended a configuration, under whose quorums further entries may be chosen. */
  reconfigured(leader: Leadership): void {
    const known = this.ghost.nodes.length;
    if (leader.tip !== null && this.ghost.consider(leader.term, leader.tip)) this.#completeAll(known);
  }

  #completeAll(known: number): void {
    for (const leader of this.#leaders.values()) {
      if (leader.term > (this.ghost.chosenIn[known] as number)) this.#complete(leader, this.ghost.nodes.length - 1);
    }
  }

  /** Checks Raft's Leader Completeness: the leader has all that earlier terms chose, up to ghost position `newest`. */
  #complete(leader: Leadership, newest: number): void {
    if (this.#mayHaveLostCommits) return;
    let at = newest;
    while (at >= 0 && (this.ghost.chosenIn[at] as number) >= leader.term) at--;
    const node = this.ghost.nodes[at];
    if (node === undefined) return;
    demand(
      isBelow(node, leader.inherited),
      'leader-lacks-committed',
      () => `term ${leader.term} began at ${describeId(idOf(leader.inherited))} without ${describeId(idOf(node))}`,
    );
  }

  /** Checks a server's statement that the log is committed up to `index`. */
  committed(index: number, who: () => string): void {
    if (this.#mayHaveLostCommits) return;
    demand(
      index <= this.ghost.tip.lastIndex,
      'commit-not-chosen',
      () => `${who()} says ${index}, the disks ${this.ghost.tip.lastIndex}`,
    );
  }

  /** Checks a server's statement that the entry with this index and term is committed. */
  committedEntry(index: number, term: number, who: () => string): void {
    if (index === 0 || this.#mayHaveLostCommits) return;
    this.committed(index, who);
    const node = covering(this.ghost.tip, index);
    demand(node?.term === term, 'commit-not-chosen', () => `${who()} says ${describeId({ index, term })}`);
  }
}
