/**
 * The nodes of the tree in which a `Store` keeps the state of a typed machine. A `List` is an array, a `Table` is an
 * object, Map or Set, and a `Leaf` is a Date or byte array. A slot is a place in a list or table that holds one value.
 *
 * The user's code never holds a node, only a draft of it (draft.ts). Each node carries the 64-bit hash of its content
 * in the fields `high` and `low`. Lists and tables are containers. A container's hash is a sum with one addend, or
 * "term", for each entry (hash.ts). When an entry changes, its old term is subtracted and its new term is added, which
 * takes constant time.
 *
 * A transaction is the run of one command. In this file, "commit" means that the transaction's changes are kept, and
 * "rollback" means that they are undone because the command has thrown.
 */

import { TAG } from './format.ts';
import { addBytes, addItem, addOrder, addValue, type Hashed, hashOfKey } from './hash.ts';
import { type ContainerKind, hasProperties, isIndex, type Primitive } from './kinds.ts';

/**
 * What a slot holds between transactions. During a transaction, a slot may also hold a plain object that the command
 * has assigned. The commit converts that object into nodes.
 */
export type Stored = Primitive | Leaf | List | Table;

/** Reading this property of a draft's proxy returns the `Draft` behind it. */
export const DRAFT = Symbol('draft');

/**
 * A Date or byte array. A leaf is immutable: a command gets a copy, and the commit checks whether the copy was changed.
 */
export class Leaf implements Hashed {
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

export abstract class Container implements Hashed {
  high = 0;
  low = 0;
  readonly kind: ContainerKind;
  /**
   * The position of this node's draft in the transaction's list of drafts. It may be left over from an earlier
   * transaction. A direct reference would be slower: a reference from a long-lived node to a short-lived draft costs
   * V8's garbage collector more time than the rest of the command takes.
   */
  draftIndex = 0;

  constructor(kind: ContainerKind) {
    this.kind = kind;
  }

  abstract get size(): number;
  /** Adds an entry to a container that is being built. */
  abstract append(key: Primitive, value: Stored): void;
}

/** An array. */
export class List extends Container {
  readonly slots: unknown[] = [];
  /** The slot of the first item. `shift` only advances this index, so it takes constant time even for a long array. */
  head = 0;

  constructor() {
    super('array');
  }

  get size(): number {
    return this.slots.length - this.head;
  }

  *values(): Generator<unknown> {
    for (let at = this.head; at < this.slots.length; at++) yield this.slots[at];
  }

  /** Frees the unused slots before `head`, once they outnumber the items. */
  compact(): void {
    if (this.head <= this.size) return;
    this.slots.splice(0, this.head);
    this.head = 0;
  }

  append(_index: Primitive, value: Stored): void {
    addItem(this, 1, this.size, value);
    this.slots.push(value);
  }
}

/**
 * One entry of a `Table`. Entries are object literals and not class instances, for speed. V8 notices when the objects
 * that one literal creates are long-lived, and then allocates them directly in the old generation.
 */
export interface Entry {
  readonly key: Primitive;
  readonly keyHash: number;
  value: unknown;
  previous: Entry | undefined;
  next: Entry | undefined;
  /** Whether the entry is in its table's list. It is false for a deleted entry. */
  linked: boolean;
  /**
   * True while the hash of the table lacks the term for this entry's value, because the running transaction is changing
   * the entry. The commit adds the term for the new value.
   */
  open: boolean;
}

/** A table of up to this size is searched linearly. Most objects are this small, and so need no memory for an index. */
const MAX_WITHOUT_INDEX = 8;

/**
 * An object, Map or Set. The entries form a doubly linked list, so that a rollback can put a deleted entry back in its
 * old place. A native Map cannot do that. The hash also covers the order, with a term for each pair of neighbours.
 */
export class Table extends Container {
  first: Entry | undefined = undefined;
  #last: Entry | undefined = undefined;
  #size = 0;
  /**
   * The entries by key, for larger tables. A deleted key stays here with the value undefined. Once such keys are the
   * majority, the index is rebuilt without them. Keeping them avoids a slow case in V8, where deleting and adding the
   * same key of a Map again and again takes time in proportion to the size of the Map.
   */
  #index: Map<unknown, Entry | undefined> | undefined = undefined;

  constructor(kind: ContainerKind) {
    super(kind);
    // Give each kind of empty container a different hash. An empty array has the hash 0.
    this.low = -TAG[kind];
  }

  get size(): number {
    return this.#size;
  }

  find(key: unknown): Entry | undefined {
    if (this.#index !== undefined) return this.#index.get(key);
    const isNan = Number.isNaN(key);
    let entry = this.first;
    while (entry !== undefined && entry.key !== key && !(isNan && Number.isNaN(entry.key))) entry = entry.next;
    return entry;
  }

  append(key: Primitive, value: Stored): void {
    const entry = this.entryFor(key, value);
    this.link(entry);
    addValue(this, 1, entry.keyHash, value);
  }

  /** Creates an entry that is ready for `link`. The caller must add the term for its value to the hash. */
  entryFor(key: Primitive, value: unknown): Entry {
    const entry: Entry = {
      key,
      keyHash: hashOfKey(key),
      value,
      previous: undefined,
      next: undefined,
      linked: false,
      open: false,
    };
    if (this.#isOrdered(entry)) entry.previous = this.#last;
    else entry.next = this.first;
    return entry;
  }

  /**
   * Inserts an entry between its `previous` and `next`.
   *
   * A stack overflow must not leave the entry half linked: a rollback can restore the hash, but cannot repair the list.
   * So this method calls `#hashOrder` first. That call needs the most stack, so it overflows before the list changes.
   */
  link(entry: Entry): void {
    this.#hashOrder(entry, 1);
    this.#join(entry.previous, entry);
    this.#join(entry, entry.next);
    entry.linked = true;
    this.#size++;
    if (this.#index !== undefined) this.#index.set(entry.key, entry);
    else if (this.#size > MAX_WITHOUT_INDEX) this.#buildIndex();
  }

  /** Removes an entry from the list. The entry keeps its `previous` and `next`, which `link` and `after` need. */
  unlink(entry: Entry): void {
    this.#hashOrder(entry, -1);
    this.#join(entry.previous, entry.next);
    entry.linked = false;
    this.#size--;
    if (this.#index === undefined) return;
    this.#index.set(entry.key, undefined);
    if (this.#index.size > 2 * this.#size + MAX_WITHOUT_INDEX) this.#buildIndex();
  }

  /**
   * Returns the entry that an iterator visits after `entry`, even if `entry` was deleted since. If `entry` is
   * undefined, returns the first entry.
   */
  after(entry: Entry | undefined): Entry | undefined {
    let seen = entry;
    while (seen !== undefined && !seen.linked) seen = seen.previous;
    return seen === undefined ? this.first : seen.next;
  }

  /** The entries in the order in which JavaScript lists them. */
  *entries(): Generator<Entry> {
    const indexes: Entry[] = [];
    let entry = this.first;
    for (; entry !== undefined && !this.#isOrdered(entry); entry = entry.next) indexes.push(entry);
    if (indexes.length > 0) yield* indexes.sort((left, right) => Number(left.key) - Number(right.key));
    for (; entry !== undefined; entry = entry.next) yield entry;
  }

  /**
   * Whether the entry's place depends on when it was added. That is false for an object's keys like "7", which
   * JavaScript always lists first and in ascending order. Such entries are kept at the front, and their order is not
   * hashed.
   */
  #isOrdered(entry: Entry): boolean {
    return !hasProperties(this.kind) || !isIndex(entry.key as string);
  }

  #join(left: Entry | undefined, right: Entry | undefined): void {
    if (left === undefined) this.first = right;
    else left.next = right;
    if (right === undefined) this.#last = left;
    else right.previous = left;
  }

  #hashOrder(entry: Entry, sign: 1 | -1): void {
    if (!this.#isOrdered(entry)) return;
    const { previous, next } = entry;
    if (next !== undefined) addOrder(this, sign, entry.keyHash, next.keyHash);
    if (previous === undefined || !this.#isOrdered(previous)) return;
    addOrder(this, sign, previous.keyHash, entry.keyHash);
    if (next !== undefined) addOrder(this, sign === 1 ? -1 : 1, previous.keyHash, next.keyHash);
  }

  #buildIndex(): void {
    const index = new Map<unknown, Entry>();
    for (let entry = this.first; entry !== undefined; entry = entry.next) index.set(entry.key, entry);
    this.#index = index;
  }
}
