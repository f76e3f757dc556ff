/**
 * The nodes of the tree in which a `Store` keeps the state of a typed machine. A `List` is an array, a `Table`
 * (table.ts) is an object, Map or Set, and a `Leaf` is a Date or byte array. Lists and tables are *containers*.
 *
 * A container keeps its values in an array of *slots*, in the order of its entries. The index of a slot is its
 * *position*. A removed entry leaves its slot unused, so no position changes during a transaction, which is the run of
 * one command. The slots of a large container are divided into pages (pages.ts).
 *
 * The user's code never holds a node, only a draft of it (draft.ts). Each node carries the 64-bit hash of its content
 * in the fields `high` and `low`. A container's hash is a sum with one addend, or "term", for each entry (hash.ts).
 * When an entry changes, its old term is subtracted and its new term is added, which takes constant time. The
 * container's weight (tally.ts) is kept up to date in the same way.
 */

import { assert } from '../../../core/assert.ts';
import { TAG } from './format.ts';
import { addBytes, addItem, addValue, shiftItems } from './hash.ts';
import type { ContainerKind, Primitive } from './kinds.ts';
import { DECODED_IN_TIME, ENCODED, Pages } from './pages.ts';
import {
  type ArrayRecord,
  type FrozenRecord,
  freezeRecord,
  MAX_RECORD_WEIGHT,
  tallyOf,
  weightOfRecord,
} from './records.ts';
import { BASE_WEIGHT, emptyHashOf, LARGE_WEIGHT, outerWeightOf, type Tallied, weightOf } from './tally.ts';

/** A value that carries its hash, or needs none. */
export type Settled = Primitive | Leaf | Container;

/**
 * What a slot holds between transactions. During a transaction, a slot may also hold a plain object that the command
 * has assigned. The commit converts that object into nodes.
 */
export type Stored = Settled | FrozenRecord;

/** Reading this property of a draft's proxy returns the `Draft` behind it. */
export const DRAFT = Symbol('draft');

export const isNode = (value: unknown): value is Container | Leaf =>
  value instanceof Container || value instanceof Leaf;

export const isRecord = (value: Stored): value is FrozenRecord =>
  typeof value === 'object' && value !== null && !isNode(value);

/** Returns `value` in a form that has a hash and a weight. */
export const tallied = (value: Stored): Primitive | Tallied => (isRecord(value) ? tallyOf(value) : value);

/**
 * A Date or byte array. A leaf is immutable: a command gets a copy, and the commit checks whether the copy was changed.
 */
export class Leaf implements Tallied {
  high = 0;
  low = 0;
  readonly value: Date | Uint8Array;
  /** The copy that was given to the running transaction, if any. */
  lent: Date | Uint8Array | undefined = undefined;

  constructor(value: Date | Uint8Array) {
    this.value = copyOf(value);
    if (this.value instanceof Uint8Array) addBytes(this, Buffer.isBuffer(value) ? TAG.buffer : TAG.bytes, this.value);
    else addValue(this, 1, TAG.date, this.value.getTime());
  }

  get outerWeight(): number {
    return BASE_WEIGHT + (this.value instanceof Uint8Array ? this.value.length : 0);
  }

  get changed(): boolean {
    const { value, lent } = this;
    if (lent === undefined) return false;
    if (value instanceof Uint8Array) return Buffer.compare(value, lent as Uint8Array) !== 0;
    return !Object.is(value.getTime(), (lent as Date).getTime());
  }
}

export function copyOf(value: Date | Uint8Array): Date | Uint8Array {
  if (!(value instanceof Uint8Array)) return new Date(value.getTime());
  const bytes = new Uint8Array(value);
  // Do not allocate from the shared pool of `Buffer`. Other data in the pool would be visible through `.buffer`.
  return Buffer.isBuffer(value) ? Buffer.from(bytes.buffer) : bytes;
}

export abstract class Container implements Tallied {
  readonly kind: ContainerKind;
  high = 0;
  low: number;
  weight = BASE_WEIGHT;
  /** Read a slot with `valueAt`, because its page may still be encoded. An unused slot holds undefined. */
  slots: unknown[];
  /** Between transactions, a container has pages if and only if it is large. */
  pages: Pages | undefined = undefined;
  /** Whether small values are kept as records (records.ts). That is so in a large container, and everywhere below it. */
  keepsRecords = false;
  /**
   * The position of this node's draft in the transaction's list of drafts. It may be left over from an earlier
   * transaction. A direct reference would be slower: a reference from a long-lived node to a short-lived draft costs
   * V8's garbage collector more time than the rest of the command takes.
   */
  draftIndex = 0;

  constructor(kind: ContainerKind, slots: unknown[]) {
    this.kind = kind;
    this.low = emptyHashOf(kind);
    this.slots = slots;
  }

  /** The number of entries. */
  abstract get size(): number;
  /** Whether the slot at `position` belongs to an entry. */
  abstract isUsed(position: number): boolean;
  /** The key of an entry. The key of an array's item is its index. */
  abstract keyAt(position: number): Primitive;
  /** Returns the position of the entry with this key, or -1. */
  abstract find(key: unknown): number;
  /** Yields the positions of the entries, in the order in which JavaScript lists the entries. */
  abstract positions(): Iterable<number>;
  /** Adds an entry with an empty slot, and returns its position. The hash lacks its term until `store` is called. */
  abstract add(key: Primitive): number;
  /**
   * Adds the entries of a page that stays encoded, without their terms. `keys` is empty for an array. Returns false if
   * a key occurs twice, and the container is then unusable.
   */
  abstract addEncoded(count: number, keys: readonly Primitive[]): boolean;
  /** Puts the decoded keys and values of a page into the slots from `start` on. */
  abstract fill(start: number, keys: readonly Primitive[], values: readonly unknown[]): void;
  protected abstract addToHash(sign: 1 | -1, position: number, value: Primitive | Tallied): void;
  protected abstract keyWeightAt(position: number): number;
  /** Removes the unused slots, which changes the positions. */
  protected abstract dropUnusedSlots(): void;
  /** Returns a record with the entries of this small container, or undefined if a record cannot have such keys. */
  protected abstract makeRecord(): FrozenRecord | undefined;

  get outerWeight(): number {
    return outerWeightOf(this.weight);
  }

  valueAt(position: number): unknown {
    const value = this.slots[position];
    if (typeof value !== 'symbol') return value;
    this.pages?.decodeAt(position);
    assert(this.slots[position] !== ENCODED, DECODED_IN_TIME);
    return this.slots[position];
  }

  /** The weight of the entry at `position`, between transactions. */
  weightAt(position: number): number {
    const value = this.valueAt(position) as Stored;
    return this.keyWeightAt(position) + (isNode(value) ? value.outerWeight : weightOfRecord(value));
  }

  /**
   * Adds the term of an entry to the hash and the weight, or subtracts the term if `sign` is -1. An entry's term is
   * always subtracted before the entry or anything below it changes. So this is where its page learns of the change.
   */
  addTerm(sign: 1 | -1, position: number, value: Primitive | Tallied): void {
    const page = this.pages?.willChange(position);
    const weight = sign * (this.keyWeightAt(position) + weightOf(value));
    this.addToHash(sign, position, value);
    this.weight += weight;
    if (page !== undefined) page.weight += weight;
  }

  /** Puts `value` into a slot whose term is missing, and adds the term. */
  store(position: number, value: Settled): void {
    this.addTerm(1, position, value);
    this.slots[position] = this.keepsRecords && value instanceof Container ? value.compacted() : value;
  }

  /** Adds an entry to a container that is being built. Call `seal` after the last entry. */
  append(key: Primitive, value: Settled): void {
    this.store(this.add(key), value);
    if (this.weight >= LARGE_WEIGHT) this.#keepRecords();
  }

  /** Completes a container that has been built. */
  seal(): void {
    // An array that has grown by `push` has spare room, which would be most of the memory of a small container.
    this.slots = this.slots.slice();
    this.tidy();
  }

  /** Adapts the pages to the changes of a transaction that has committed, and frees unused slots once they are many. */
  tidy(): void {
    if (this.weight >= LARGE_WEIGHT) {
      this.#keepRecords();
      if (this.pages === undefined) this.pages = Pages.divide(this);
      else this.pages.commit();
    } else if (this.pages !== undefined) {
      this.pages.dissolve();
      // The slots and keys of a container without pages are read directly.
      assert(!this.slots.includes(ENCODED), DECODED_IN_TIME);
      this.pages = undefined;
    }
    if (this.slots.length > 2 * this.size) this.dropUnusedSlots();
  }

  /** Returns what stands for this node inside a large container: a record if possible, and otherwise the node. */
  compacted(): Container | FrozenRecord {
    this.#keepRecords();
    if (this.weight > MAX_RECORD_WEIGHT) return this;
    // A container that the running transaction has made small keeps its pages until `tidy`, and some may be encoded.
    if (this.pages !== undefined) for (const page of this.pages.list) this.pages.decode(page);
    return this.#holdsNode ? this : (this.makeRecord() ?? this);
  }

  get #holdsNode(): boolean {
    const { slots } = this;
    for (let position = 0; position < slots.length; position++) {
      const value = slots[position];
      assert(typeof value !== 'symbol', DECODED_IN_TIME);
      if (typeof value === 'object' && isNode(value)) return true;
    }
    return false;
  }

  #keepRecords(): void {
    if (this.keepsRecords) return;
    const { slots } = this;
    for (let position = 0; position < slots.length; position++) {
      const value = slots[position];
      if (value instanceof Container) slots[position] = value.compacted();
    }
    this.keepsRecords = true;
  }
}

/** An array. */
export class List extends Container {
  /** The position of the first item. `shift` only advances it, and so takes constant time even for a long array. */
  head = 0;

  constructor(items: unknown[] = []) {
    super('array', items);
  }

  get size(): number {
    return this.slots.length - this.head;
  }

  isUsed(position: number): boolean {
    return position >= this.head && position < this.slots.length;
  }

  keyAt(position: number): number {
    return position - this.head;
  }

  find(index: unknown): number {
    return typeof index === 'number' && index >= 0 && index < this.size ? this.head + index : -1;
  }

  *positions(): Generator<number> {
    for (let position = this.head; position < this.slots.length; position++) yield position;
  }

  add(): number {
    return this.slots.push(undefined) - 1;
  }

  addEncoded(count: number): boolean {
    for (let left = count; left > 0; left--) this.slots.push(ENCODED);
    return true;
  }

  fill(start: number, _keys: readonly Primitive[], values: readonly unknown[]): void {
    for (let offset = 0; offset < values.length; offset++) this.slots[start + offset] = values[offset];
  }

  /** Removes the first item, whose term must have been subtracted. */
  shift(): void {
    shiftItems(this);
    this.slots[this.head++] = undefined;
  }

  protected addToHash(sign: 1 | -1, position: number, value: Primitive | Tallied): void {
    addItem(this, sign, position - this.head, value);
  }

  protected keyWeightAt(): number {
    return 0;
  }

  protected dropUnusedSlots(): void {
    const { head } = this;
    this.pages?.move((position) => Math.max(0, position - head));
    this.slots.splice(0, head);
    this.head = 0;
  }

  protected makeRecord(): ArrayRecord {
    return freezeRecord(this.slots.slice(this.head)) as ArrayRecord;
  }
}
