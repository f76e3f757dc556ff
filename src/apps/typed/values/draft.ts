/**
 * The base class of drafts. The state of a typed machine is stored as a tree of nodes (nodes.ts). A draft is the proxy
 * that the user's code gets in place of an object, array, Map or Set of that state. A write through the proxy changes
 * the node immediately, and the draft remembers how to undo the write.
 *
 * Each node has a hash of its content, which its draft keeps up to date. A node consists of slots: properties, array
 * items, or entries of a Map or Set. Each slot contributes one number, its *term*. The hash is the sum of these terms.
 *
 * A slot is *opened* when it is written. It is also opened when an object is read from it, because the user's code may
 * then change that object. Opening saves the slot's old value, and subtracts its term from the hash.
 *
 * A *transaction* is the run of one command. It *commits* unless the command throws. At the commit, each open slot is
 * *settled*: its final value is converted into stored nodes, and its new term is added to the hash.
 */

import { inspect, types } from 'node:util';
import { UnstorableValue } from './format.ts';
import { notData, stepTo } from './kinds.ts';
import { type Container, DRAFT, type Entry, type Stored, type Table } from './nodes.ts';
import { checkValue, unwrap } from './walk.ts';

/** What a draft needs of its transaction. */
export interface Scope {
  readonly writable: boolean;
  readonly ended: boolean;
  /** Saves what is needed to undo adding or removing `entry`. A table is an object, Map or Set. */
  willRelink(table: Table, entry: Entry): void;
  /**
   * Returns what the user's code gets for the content of a slot: a draft for a container, a copy for a Date or bytes.
   */
  lend(value: unknown, parent: Draft, key: unknown): unknown;
  /** Converts the content of an open slot into its stored form. `depth` is the number of containers around it. */
  settle(value: unknown, depth: number): Stored;
}

/**
 * Prepares an empty object to be the proxy target that many drafts share. `console.log` bypasses the traps of a proxy
 * and would print that empty target. So the target gets an inspect hook that shows the draft's content.
 */
export function emptyTarget<T extends object>(target: T): T {
  return Object.defineProperty(target, inspect.custom, {
    configurable: true,
    value(this: object) {
      if (Array.isArray(this)) return this.slice();
      if (Object.getPrototypeOf(this) === null) return Object.assign(Object.create(null), this);
      return this instanceof Map ? new Map(this) : this instanceof Set ? new Set(this) : { ...this };
    },
  });
}

/** Returns the draft behind a proxy, or undefined for any other value. */
export const draftOf = (value: unknown): Draft | undefined =>
  types.isProxy(value) ? (value as { [DRAFT]?: Draft })[DRAFT] : undefined;

export abstract class Draft<Node extends Container = Container> implements ProxyHandler<object> {
  readonly proxy: object;
  /** The nesting depth of the node when the draft was made; 0 for the root of the state. */
  readonly depth: number;
  /** How far the commit has come with this draft. The commit uses it to detect cycles and nodes that occur twice. */
  phase: 'open' | 'settling' | 'settled' = 'open';
  /** Whether `Object.freeze` was called on the proxy. The draft then refuses writes until the transaction ends. */
  isFrozen = false;
  protected readonly scope: Scope;
  readonly #node: Node;
  readonly #parent: Draft | undefined;
  readonly #key: unknown;
  /** `#high` and `#low` are the two halves of the node's hash when the draft was made. `release` can restore them. */
  readonly #high: number;
  readonly #low: number;

  constructor(target: object, scope: Scope, node: Node, parent: Draft | undefined, key: unknown) {
    this.proxy = new Proxy(target, this);
    this.depth = parent === undefined ? 0 : parent.depth + 1;
    this.scope = scope;
    this.#node = node;
    this.#parent = parent;
    this.#key = key;
    this.#high = node.high;
    this.#low = node.low;
  }

  /** Settles the open slots, and puts their terms back into the hash. */
  abstract settle(depth: number): void;

  /**
   * Called when the transaction ends. If it did not commit, restores the node's hash. Subclasses also restore the
   * node's slots.
   */
  release(committed: boolean): void {
    if (committed) return;
    this.#node.high = this.#high;
    this.#node.low = this.#low;
  }

  get path(): string {
    return this.#parent === undefined ? 'state' : this.#parent.pathTo(this.#key);
  }

  pathTo(key: unknown): string {
    return this.path + stepTo(this.#node.kind, key);
  }

  get node(): Node {
    if (!this.scope.ended) return this.#node;
    throw new TypeError(`${this.path} was kept from a command or query that has ended: read it from the state again`);
  }

  protected get writableNode(): Node {
    const { node } = this;
    if (this.isFrozen) throw new TypeError(`${this.path} cannot be changed: it was frozen earlier in this call`);
    if (this.scope.writable) return node;
    throw readOnly(this.path);
  }

  /**
   * Checks a value that is being assigned, and returns what the slot must hold. An ordinary object (one that is not a
   * draft) is not copied until the commit, so the command can still change it after the assignment.
   */
  protected admit(key: unknown, value: unknown): unknown {
    try {
      checkValue(value);
    } catch (error) {
      throw this.refusal(key, error);
    }
    return typeof value === 'object' && value !== null ? unwrap(value) : value;
  }

  protected refusal(key: unknown, error: unknown): unknown {
    return UnstorableValue.under(this.pathTo(key), error);
  }

  abstract set(target: object, key: string | symbol, value: unknown, receiver: unknown): boolean;

  defineProperty(target: object, key: string | symbol, property: PropertyDescriptor): boolean {
    const merged = { ...Reflect.getOwnPropertyDescriptor(this.proxy, key), ...property };
    const isPlain = (merged.enumerable && merged.configurable) || (key === 'length' && Array.isArray(target));
    if (isPlain && merged.writable && !('get' in merged || 'set' in merged))
      return this.set(target, key, merged.value, this.proxy);
    throw this.refusal(key, notData('a getter, a setter, or a hidden or fixed property'));
  }

  setPrototypeOf(): boolean {
    throw new TypeError(`${this.path} is plain data: its prototype cannot be changed`);
  }

  preventExtensions(): boolean {
    throw new TypeError(`${this.path} cannot be sealed: a snapshot would not keep that`);
  }
}

/**
 * Handles an assignment to `heir`, an object whose prototype is a draft. JavaScript calls the draft's `set` trap for
 * such an assignment, but the assignment must change only `heir`.
 */
export const setOnHeir = (heir: unknown, key: string | symbol, value: unknown): boolean =>
  Reflect.set(Object.create(null), key, value, heir);

export const readOnly = (path: string) =>
  new TypeError(`${path} cannot be changed here, where the state is only read: change a copy, or use a command`);

export const dataProperty = (value: unknown): PropertyDescriptor => ({
  value,
  writable: true,
  enumerable: true,
  configurable: true,
});
