/**
 * A draft is what the user's code gets in place of a container: a proxy that changes the node at once, and tells the
 * transaction how to undo that. A slot that is written, or from which a draft is taken, is *opened*: its term leaves the
 * node's hash until the commit has settled what the slot holds by then.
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
  /** Called before an entry is linked or unlinked. */
  willRelink(table: Table, entry: Entry): void;
  /** What the user's code gets for the content of a slot. */
  lend(value: unknown, parent: Draft, key: unknown): unknown;
  /** What is stored for the content of an open slot, which lies within `depth` containers. */
  settle(value: unknown, depth: number): Stored;
}

/** A target for proxies. It stays empty, except that `console.log`, which bypasses traps, finds the content through it. */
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

export const draftOf = (value: unknown): Draft | undefined =>
  types.isProxy(value) ? (value as { [DRAFT]?: Draft })[DRAFT] : undefined;

export abstract class Draft<Node extends Container = Container> implements ProxyHandler<object> {
  readonly proxy: object;
  /** How many containers lay around it when the transaction began. */
  readonly depth: number;
  /** How far the commit has come with it. */
  phase: 'open' | 'settling' | 'settled' = 'open';
  /** Whether `Object.freeze` was called on it, which holds until the transaction ends. */
  isFrozen = false;
  protected readonly scope: Scope;
  readonly #node: Node;
  readonly #parent: Draft | undefined;
  readonly #key: unknown;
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

  /** Called when the transaction ends. After a rollback, it puts back the slots and the hash. */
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

  /** What a slot holds after `value` was assigned to it. A native object stays itself, so the command can go on changing it. */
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

/** An assignment to an object that inherits from a draft reaches the draft's trap, but must change only that object. */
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
