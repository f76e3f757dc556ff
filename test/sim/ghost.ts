/**
 * The ghost log: what is really committed, worked out from the disks alone, without asking any server. The simulator
 * calls such entries chosen, as Paxos does.
 *
 * A scribe accepts an entry if it appends the entry durably while its durable term is the entry's term. An entry is
 * chosen once a commit quorum has accepted it, and all entries before it are then chosen too. This is Raft's commit
 * rule. The quorum may be of any configuration that was in force in the leader's log since that log held the entry
 * (Raft §6). A chosen entry stays chosen through all later truncations, votes and crashes, and nothing may contradict
 * it.
 */

import type { Configuration } from '../../src/core/types.ts';
import { commits } from './agreement.ts';
import { configurationsSince, describeId, idOf, isBelow, type LogNode } from './log-tree.ts';
import { demand } from './violation.ts';

export class Ghost {
  /** The committed log, oldest first. */
  readonly nodes: LogNode[] = [];
  /** Term in which each node was first chosen: a leader of any later term must have it. */
  readonly chosenIn: number[] = [];
  /** Per term: the highest entry each scribe accepted in it. */
  readonly #accepted = new Map<number, Map<string, LogNode>>();
  /** Position in `nodes` of the batch that starts at an index. */
  readonly #positions = new Map<number, number>();

  constructor(first: LogNode) {
    this.#choose(first, first.term);
  }

  get tip(): LogNode {
    return this.nodes.at(-1) as LogNode;
  }

  holds(node: LogNode): boolean {
    const position = this.#positions.get(node.firstIndex);
    return position !== undefined && this.nodes[position] === node;
  }

  /** The configurations in the committed log, newest first. */
  get configurations(): readonly Configuration[] {
    return configurationsSince(this.nodes[0] as LogNode, this.tip);
  }

  /**
   * A scribe whose durable term is `node.term` has durably appended `node`; the log of that term's leader ends at
   * `tip`. Returns whether anything new was chosen.
   */
  accepted(storageUuid: string, node: LogNode, tip: LogNode): boolean {
    let inTerm = this.#accepted.get(node.term);
    if (inTerm === undefined) {
      inTerm = new Map();
      this.#accepted.set(node.term, inTerm);
    }
    const before = inTerm.get(storageUuid);
    if (before !== undefined && before.lastIndex >= node.lastIndex) return false;
    inTerm.set(storageUuid, node);
    return this.consider(node.term, tip);
  }

  /**
   * Chooses all that a quorum has accepted in `term`, whose leader's log ends at `tip`. Returns whether any was new.
   */
  consider(term: number, tip: LogNode): boolean {
    const inTerm = this.#accepted.get(term);
    if (inTerm === undefined) return false;
    const highest = [...inTerm.values()].sort((left, right) => right.lastIndex - left.lastIndex);
    const chosen = highest.find((node) =>
      configurationsSince(node, tip).some((configuration) =>
        commits(configuration, (uuid) => (inTerm.get(uuid)?.lastIndex ?? 0) >= node.lastIndex),
      ),
    );
    return chosen !== undefined && this.#extend(chosen);
  }

  /** The scribe's disk was rolled back, so what the scribe has accepted no longer counts towards a quorum. */
  forget(storageUuid: string): void {
    for (const inTerm of this.#accepted.values()) inTerm.delete(storageUuid);
  }

  #extend(chosen: LogNode): boolean {
    const fresh: LogNode[] = [];
    let node: LogNode | null = chosen;
    while (node !== null && node.firstIndex > this.tip.lastIndex) {
      fresh.push(node);
      node = node.previous;
    }
    const meets = fresh.length === 0 ? isBelow(chosen, this.tip) : node === this.tip;
    demand(
      meets,
      'committed-entry-lost',
      () => `${describeId(idOf(chosen))} was chosen against ${describeId(idOf(this.tip))}`,
    );
    for (const found of fresh.reverse()) this.#choose(found, chosen.term);
    return fresh.length > 0;
  }

  #choose(node: LogNode, term: number): void {
    this.#positions.set(node.firstIndex, this.nodes.length);
    this.nodes.push(node);
    this.chosenIn.push(term);
  }
}
