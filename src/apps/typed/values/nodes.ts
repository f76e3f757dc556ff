/**
 * The tree in which a store keeps its state. The user's code never holds a node, only drafts of it. Each node carries
 * a hash of its content: a sum with a term for each entry, so that one entry changes it in constant time.
 */

import { TAG } from './format.ts';
import { addBytes, addItem, addOrder, addValue, type Hashed, hashOfKey } from './hash.ts';
import { type ContainerKind, hasProperties, isIndex, type Primitive } from './kinds.ts';

/** What a slot holds between transactions. During one, it may also hold any object that the command has put there. */
export type Stored = Primitive | Leaf | List | Table;

/** The property by which a proxy gives away its draft. */
export const DRAFT = Symbol('draft');

/** A Date or bytes. It never changes: a command gets a native copy, which is compared with it at the end. */
export class Leaf implements Hashed {
  high = 0;
  low = 0;
  readonly value: Date | Uint8Array;
  /** The copy that the running transaction has. */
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
  // Not from Node's pool, whose other content would show through `buffer`.
  return Buffer.isBuffer(value) ? Buffer.from(bytes.buffer) : bytes;
}

export abstract class Container implements Hashed {
  high = 0;
  low = 0;
  readonly kind: ContainerKind;
  /**
   * Where the last transaction that reached it kept its draft. A reference from a large old tree to a new object would
   * cost the garbage collector more than the rest of a command.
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
  /** The slot of the first item. `shift` only moves this, so a long queue is as cheap as a short one. */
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

  /** Gives back the slots before the head, once they are the majority. */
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

/** No class: V8 learns that the objects of a literal live long, and then makes them where it need not move them. */
export interface Entry {
  readonly key: Primitive;
  readonly keyHash: number;
  value: unknown;
  previous: Entry | undefined;
  next: Entry | undefined;
  linked: boolean;
  /** True while the running transaction has taken its term out of the table's hash. */
  open: boolean;
}

/** Up to this size, a table is searched entry by entry, which saves most objects the memory of an index. */
const MAX_WITHOUT_INDEX = 8;

/**
 * An object, Map or Set. The entries form a doubly linked list: unlike in a native Map, a deleted one can be put back
 * in its place, and the hash can cover the order, by a term for each pair of neighbours.
 */
export class Table extends Container {
  first: Entry | undefined = undefined;
  #last: Entry | undefined = undefined;
  #size = 0;
  /**
   * Deleted keys stay in it until they are the majority. In V8, deleting and adding the same key again and again takes
   * time in proportion to the size of the Map.
   */
  #index: Map<unknown, Entry | undefined> | undefined = undefined;

  constructor(kind: ContainerKind) {
    super(kind);
    this.low = -TAG[kind]; // negative, unlike the hash of any array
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

  /** A new entry for `link`, which leaves the term of its value to the caller. */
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
   * Puts an entry between the neighbours that it names. A command's stack may overflow in here, so the deepest calls come
   * first: a rollback restores the hash in any case, and `linked` tells it whether more was done.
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

  /** The entry goes on naming its neighbours, for `link` and `after`. */
  unlink(entry: Entry): void {
    this.#hashOrder(entry, -1);
    this.#join(entry.previous, entry.next);
    entry.linked = false;
    this.#size--;
    if (this.#index === undefined) return;
    this.#index.set(entry.key, undefined);
    if (this.#index.size > 2 * this.#size + MAX_WITHOUT_INDEX) this.#buildIndex();
  }

  /** Where an iteration goes on that has last seen `entry`, which may have been deleted since. */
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

  /** When an object got a key like "7" cannot be observed. Such entries are kept in front, and their order is not hashed. */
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
