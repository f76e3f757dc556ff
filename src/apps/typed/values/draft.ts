/**
 * The base class of drafts. The state of a typed machine is stored as a tree of nodes (nodes.ts). A draft is the proxy
 * that the user's code gets in place of an object, array, Map or Set of that state. A write through the proxy changes
 * the node immediately. The draft's `Edit` (edit.ts) keeps the node's hash up to date, and can undo the write.
 *
 * The draft of a record (records.ts) has no node at first, and answers reads from the record. When the draft first
 * needs a node, it *thaws* the record, and puts the node into the record's slot.
 */

import { inspect, types } from 'node:util';
import { thaw } from './build.ts';
import type { Edit } from './edit.ts';
import { UnstorableValue } from './format.ts';
import { type ContainerKind, notData, stepTo } from './kinds.ts';
import { Container, DRAFT, isNode } from './nodes.ts';
import { type FrozenRecord, isArrayRecord } from './records.ts';
import { checkValue } from './walk.ts';

/** What a draft needs of its transaction. */
export interface Scope {
  readonly writable: boolean;
  readonly ended: boolean;
  /** Begins the edit of a node. */
  edit(node: Container): Edit;
  /** Notes that `draft` has thawed its record into `node`. */
  thawed(draft: Draft, node: Container): void;
  /** Notes that the container of `draft` is about to reach a multiple of NOTED_ENTRIES (largest-container.ts). */
  willGrow(draft: Draft): void;
  /** Returns what the user's code gets for a node: a draft for a container, a copy for a Date or bytes. */
  lend(value: unknown, parent: Draft, key: unknown): unknown;
  /** Returns the draft of a record. `position` is that of the record's slot in the parent. */
  lendRecord(record: FrozenRecord, parent: Draft, key: unknown, position: number): object;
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
  /** How far the commit has come with this draft. The commit uses it to detect cycles and nodes that occur twice. */
  phase: 'open' | 'settling' | 'settled' = 'open';
  /** Whether `Object.freeze` was called on the proxy. The draft then refuses writes until the transaction ends. */
  isFrozen = false;
  protected readonly scope: Scope;
  #content: Node | FrozenRecord;
  #edit: Edit | undefined = undefined;
  readonly #parent: Draft | undefined;
  readonly #key: unknown;
  /** For the draft of a record that has not been thawed, the position of the record in the parent. Otherwise -1. */
  #recordPosition: number;

  constructor(
    target: object,
    scope: Scope,
    content: Node | FrozenRecord,
    parent?: Draft,
    key?: unknown,
    position = -1,
  ) {
    this.proxy = new Proxy(target, this);
    this.scope = scope;
    this.#content = content;
    this.#parent = parent;
    this.#key = key;
    this.#recordPosition = position;
  }

  /** The nesting depth of the node when the draft was made; 0 for the root of the state. */
  get depth(): number {
    return this.#parent === undefined ? 0 : this.#parent.depth + 1;
  }

  get path(): string {
    return this.#parent === undefined ? 'state' : this.#parent.pathTo(this.#key);
  }

  /** The keys that lead from the root of the state to the node. */
  get pathKeys(): readonly unknown[] {
    return this.#parent === undefined ? [] : [...this.#parent.pathKeys, this.#key];
  }

  pathTo(key: unknown): string {
    return this.path + stepTo(kindOfContent(this.#content), key);
  }

  get kind(): ContainerKind {
    return kindOfContent(this.content);
  }

  /** The node, or the record if it has not been thawed. */
  get content(): Node | FrozenRecord {
    if (!this.scope.ended) return this.#content;
    throw new TypeError(`${this.path} was kept from a command or query that has ended: read it from the state again`);
  }

  /** The node. Thaws a record. */
  get node(): Node {
    const { content } = this;
    return this.#recordPosition < 0 ? (content as Node) : this.#thaw();
  }

  /** The record, or undefined if the draft has a node. */
  protected get record(): FrozenRecord | undefined {
    const { content } = this;
    return this.#recordPosition < 0 ? undefined : (content as FrozenRecord);
  }

  /** The edit of the node, or undefined if no slot has been opened. */
  get editIfAny(): Edit | undefined {
    return this.#edit;
  }

  protected get edit(): Edit {
    this.#edit ??= this.scope.edit(this.node);
    return this.#edit;
  }

  protected get writableNode(): Node {
    const { node } = this;
    if (this.isFrozen) throw new TypeError(`${this.path} cannot be changed: it was frozen earlier in this call`);
    if (this.scope.writable) return node;
    throw readOnly(this.path);
  }

  /** Returns what the user's code gets for the slot at `position` of `node`, which is the node of this draft. */
  read(node: Node, position: number): unknown {
    const value = node.valueAt(position);
    if (typeof value !== 'object' || value === null) return value;
    if (isNode(value)) {
      if (this.scope.writable) this.edit.open(position);
      return this.scope.lend(value, this, node.keyAt(position));
    }
    // A query gets a record itself. An open slot holds no record, but an object that the command has assigned.
    if (!this.scope.writable || this.#edit?.isOpen(position)) return value;
    return this.scope.lendRecord(value as FrozenRecord, this, node.keyAt(position), position);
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
    if (typeof value !== 'object' || value === null) return value;
    const draft = (value as { [DRAFT]?: Draft })[DRAFT];
    return draft?.proxy === value ? draft.node : value;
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

  /** If the record's slot is open already, the command has replaced or removed the record, and the slot stays as it is. */
  #thaw(): Node {
    const node = thaw(this.#content as FrozenRecord) as Node;
    this.#parent!.edit.open(this.#recordPosition, node);
    this.scope.thawed(this, node);
    this.#content = node;
    this.#recordPosition = -1;
    return node;
  }
}

function kindOfContent(content: Container | FrozenRecord): ContainerKind {
  if (content instanceof Container) return content.kind;
  return isArrayRecord(content) ? 'array' : 'object';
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
