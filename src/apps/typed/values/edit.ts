/**
 * The changes that one transaction makes to one container (nodes.ts). A change takes effect at once, and the edit
 * remembers how to undo it.
 *
 * Each slot of the container contributes one *term* to the container's hash. A slot is *opened* when it is written. It
 * is also opened when a node is read from it, because the user's code may then change that node. Opening saves the
 * slot's old value, and subtracts its term from the hash.
 *
 * At the commit, each open slot is *settled*: its final value is converted into stored nodes, and its new term is added
 * to the hash.
 */

import { UnstorableValue } from './format.ts';
import { hole, type Primitive, stepTo } from './kinds.ts';
import { type Container, List, type Settled, type Stored, tallied } from './nodes.ts';
import type { KeyChange, Table } from './table.ts';

/** Converts the content of an open slot into its stored form. `depth` is the number of containers around it. */
export interface Settler {
  settle(value: unknown, depth: number): Settled;
}

/** An element of the list of open slots. Most edits open one or two slots, for which a list is faster than a Map. */
interface Opened {
  readonly position: number;
  /** The value that the slot gets back if the transaction is undone. */
  readonly before: Stored;
  readonly earlier: Opened | undefined;
}

/** Up to this many open slots are searched linearly. */
const MAX_WITHOUT_INDEX = 8;

export class Edit {
  /** The transaction's previous edit. */
  readonly earlier: Edit | undefined;
  readonly #node: Container;
  readonly #oldHigh: number;
  readonly #oldLow: number;
  readonly #oldWeight: number;
  readonly #oldHead: number;
  /** The slots from this position on are new. They count as open, but have no old value. */
  readonly #oldEnd: number;
  /** The open slots before `#oldEnd`, newest first. */
  #opened: Opened | undefined = undefined;
  #openedCount = 0;
  /** The positions of those slots, once they are many. */
  #openedPositions: Set<number> | undefined = undefined;
  /** The additions and deletions of keys, newest first. */
  #keyChanges: KeyChange | undefined = undefined;
  #isSettled = false;

  constructor(node: Container, earlier: Edit | undefined) {
    this.earlier = earlier;
    this.#node = node;
    this.#oldHigh = node.high;
    this.#oldLow = node.low;
    this.#oldWeight = node.weight;
    this.#oldHead = node instanceof List ? node.head : 0;
    this.#oldEnd = node.slots.length;
  }

  isOpen(position: number): boolean {
    if (position >= this.#oldEnd) return true;
    if (this.#openedPositions !== undefined) return this.#openedPositions.has(position);
    let opened = this.#opened;
    while (opened !== undefined && opened.position !== position) opened = opened.earlier;
    return opened !== undefined;
  }

  /** Opens a slot, unless it is open. If the slot holds a record that has just been thawed, `thawed` takes its place. */
  open(position: number, thawed?: Container): void {
    if (this.isOpen(position)) return;
    const node = this.#node;
    const before = node.valueAt(position) as Stored;
    node.addTerm(-1, position, thawed ?? tallied(before));
    this.#opened = { position, before, earlier: this.#opened };
    if (thawed !== undefined) node.slots[position] = thawed;
    if (++this.#openedCount > MAX_WITHOUT_INDEX) this.#indexOpened(position);
  }

  /** Adds a key to a table, and returns the position of its slot, which is open. */
  addKey(key: Primitive): number {
    const table = this.#node as Table;
    this.#keyChanges = table.describeChange(key, table.slots.length, this.#keyChanges);
    return table.add(key);
  }

  deleteKeyAt(position: number): void {
    const table = this.#node as Table;
    this.open(position);
    this.#keyChanges = table.describeChange(table.keyAt(position), position, this.#keyChanges);
    table.delete(position);
  }

  /** Settles the open slots. `depth` is the number of containers around the node. */
  settle(settler: Settler, depth: number): void {
    for (let opened = this.#opened; opened !== undefined; opened = opened.earlier)
      this.#settleSlot(opened.position, settler, depth);
    for (let position = this.#oldEnd; position < this.#node.slots.length; position++)
      this.#settleSlot(position, settler, depth);
    this.#isSettled = true;
  }

  /** Ends a transaction that has committed. A node that was not settled has left the state. */
  commit(): void {
    if (this.#isSettled) this.#node.tidy();
  }

  undo(): void {
    const node = this.#node;
    for (let change = this.#keyChanges; change !== undefined; change = change.earlier) (node as Table).undo(change);
    if (node instanceof List) {
      node.head = this.#oldHead;
      node.slots.length = this.#oldEnd;
    }
    for (let opened = this.#opened; opened !== undefined; opened = opened.earlier)
      node.slots[opened.position] = opened.before;
    node.high = this.#oldHigh;
    node.low = this.#oldLow;
    node.weight = this.#oldWeight;
    node.pages?.undo();
  }

  #settleSlot(position: number, settler: Settler, depth: number): void {
    const node = this.#node;
    if (!node.isUsed(position)) return;
    try {
      const value = node.slots[position];
      if (value === undefined && !(position in node.slots)) throw hole();
      node.store(position, settler.settle(value, depth + 1));
    } catch (error) {
      throw UnstorableValue.under(stepTo(node.kind, node.keyAt(position)), error);
    }
  }

  #indexOpened(newest: number): void {
    if (this.#openedPositions !== undefined) {
      this.#openedPositions.add(newest);
      return;
    }
    const positions = new Set<number>();
    for (let opened = this.#opened; opened !== undefined; opened = opened.earlier) positions.add(opened.position);
    this.#openedPositions = positions;
  }
}
