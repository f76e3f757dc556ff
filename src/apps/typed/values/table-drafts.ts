/**
 * The drafts (draft.ts) of objects, Maps and Sets: the proxies through which a handler reads and changes such
 * containers in the state. An "entry" here is one property of an object, or one element of a Map or Set.
 */

import { Draft, dataProperty, emptyTarget, type Scope, setOnHeir } from './draft.ts';
import { UnstorableValue } from './format.ts';
import {
  type ContainerKind,
  checkedKey,
  isLock,
  MAX_ENTRIES,
  type Primitive,
  stepTo,
  strayProperty,
  tooMany,
} from './kinds.ts';
import { NOTED_ENTRIES } from './largest-container.ts';
import { DRAFT } from './nodes.ts';
import type { ObjectRecord } from './records.ts';
import { Table } from './table.ts';

const TARGET = emptyTarget({});
const DICTIONARY_TARGET = emptyTarget(Object.create(null));

abstract class TableDraft extends Draft<Table> {
  constructor(scope: Scope, content: Table | ObjectRecord, parent?: Draft, key?: unknown, position?: number) {
    const isDictionary = content instanceof Table && content.kind === 'dictionary';
    super(isDictionary ? DICTIONARY_TARGET : TARGET, scope, content, parent, key, position);
  }

  lookUp(key: unknown): unknown {
    const { node } = this;
    const position = node.find(key);
    return position < 0 ? undefined : this.read(node, position);
  }

  write(key: Primitive, value: unknown): void {
    const node = this.writableNode;
    const admitted = this.admit(key, value);
    let position = node.find(key);
    if (position >= 0) this.edit.open(position);
    else {
      if (node.size >= MAX_ENTRIES) throw UnstorableValue.under(this.path, tooMany());
      if ((node.size + 1) % NOTED_ENTRIES === 0) this.scope.willGrow(this);
      position = this.edit.addKey(key);
    }
    node.slots[position] = admitted;
  }

  remove(key: unknown): boolean {
    const position = this.writableNode.find(key);
    if (position >= 0) this.edit.deleteKeyAt(position);
    return position >= 0;
  }
}

/**
 * Whether a key that is missing from the object is inherited from `Object.prototype`. `__proto__` is treated as not
 * inherited. Otherwise `state.users[name].age = 3` would modify `Object.prototype` when `name` is `'__proto__'`.
 */
const isInherited = (kind: ContainerKind, key: string | symbol) =>
  kind === 'object' && key !== '__proto__' && key in Object.prototype;

export class ObjectDraft extends TableDraft {
  get(_target: object, key: string | symbol): unknown {
    if (key === DRAFT) return this;
    const value = this.#own(key);
    if (value !== undefined || !isInherited(this.kind, key) || this.#hasOwn(key)) return value;
    return Reflect.get(Object.prototype, key);
  }

  set(_target: object, key: string | symbol, value: unknown, receiver: unknown): boolean {
    if (receiver !== this.proxy) return setOnHeir(receiver, key, value);
    if (typeof key === 'symbol') throw this.refusal(key, strayProperty('object', key));
    this.write(key, value);
    return true;
  }

  deleteProperty(_target: object, key: string | symbol): boolean {
    this.remove(key);
    return true;
  }

  has(_target: object, key: string | symbol): boolean {
    return this.#hasOwn(key) || isInherited(this.kind, key);
  }

  ownKeys(): string[] {
    if (this.record !== undefined) return Object.keys(this.record);
    const { node } = this;
    return Array.from(node.positions(), (position) => node.keyAt(position) as string);
  }

  getOwnPropertyDescriptor(_target: object, key: string | symbol): PropertyDescriptor | undefined {
    return this.#hasOwn(key) ? dataProperty(this.#own(key)) : undefined;
  }

  #hasOwn(key: string | symbol): boolean {
    return this.record === undefined ? this.node.find(key) >= 0 : Object.hasOwn(this.record, key);
  }

  /** Returns the value of an own property, or undefined. */
  #own(key: string | symbol): unknown {
    const record = this.record as ObjectRecord | undefined;
    if (record === undefined) return this.lookUp(key);
    if (typeof key === 'symbol' || !Object.hasOwn(record, key)) return undefined;
    const value = record[key];
    if (typeof value !== 'object' || value === null) return value;
    return this.scope.lendRecord(value, this, key, Object.keys(record).indexOf(key));
  }
}

/**
 * The draft of a Map or Set. It is a proxy, not a subclass of Map or Set. Built-in functions such as `structuredClone`
 * read a Map's internal storage and bypass overridden methods. A subclass that keeps its entries elsewhere would
 * silently look empty to them, whereas a proxy makes them throw.
 */
export class CollectionDraft extends TableDraft {
  get(_target: object, key: string | symbol): unknown {
    if (key === DRAFT) return this;
    const { node } = this;
    if (key === 'size') return node.size;
    const method = (node.kind === 'map' ? MAP_METHODS : SET_METHODS).get(key);
    return method ?? Reflect.get(this.getPrototypeOf(), key, this.proxy);
  }

  set(_target: object, key: string | symbol): boolean {
    throw UnstorableValue.under(this.path + stepTo('object', key), strayProperty(this.node.kind, key));
  }

  override defineProperty(target: object, key: string | symbol, property: PropertyDescriptor): boolean {
    if (!isLock(key, property)) return this.set(target, key);
    this.isFrozen = true;
    return true;
  }

  has(_target: object, key: string | symbol): boolean {
    return key in this.getPrototypeOf();
  }

  ownKeys(): string[] {
    return [];
  }

  getPrototypeOf(): object {
    return this.node.kind === 'map' ? Map.prototype : Set.prototype;
  }

  put(key: unknown, value: unknown): object {
    let checked: Primitive;
    try {
      checked = checkedKey(key);
    } catch (error) {
      throw this.refusal(key, error);
    }
    this.write(checked, value);
    return this.proxy;
  }

  clear(): void {
    for (const position of this.writableNode.positions()) this.edit.deleteKeyAt(position);
  }

  valueAt(node: Table, position: number): unknown {
    return node.kind === 'map' ? this.read(node, position) : node.keyAt(position);
  }

  /**
   * Returns an iterator that behaves like that of a native Map or Set. It visits entries that are added during the
   * iteration, skips those that are deleted, and can be resumed after a `break`.
   */
  iterate<T>(pick: (node: Table, position: number) => T): IterableIterator<T> {
    let position = -1;
    let done = false;
    const iterator = Object.create(ITERATOR_PROTOTYPE);
    iterator.next = (): IteratorResult<T> => {
      if (done) return { done, value: undefined };
      const { node } = this;
      position = node.after(position);
      done = position === node.slots.length;
      return done ? { done, value: undefined } : { done, value: pick(node, position) };
    };
    return iterator;
  }
}

const ITERATOR_PROTOTYPE: object = Object.getPrototypeOf(Object.getPrototypeOf([].values()));

type Method = (draft: CollectionDraft, first: unknown, second: unknown) => unknown;

const entries: Method = (draft) =>
  draft.iterate((node, position) => [node.keyAt(position), draft.valueAt(node, position)]);
const values: Method = (draft) => draft.iterate((node, position) => draft.valueAt(node, position));

const SHARED: Record<string, Method> = {
  has: (draft, key) => draft.node.find(key) >= 0,
  delete: (draft, key) => draft.remove(key),
  clear: (draft) => draft.clear(),
  keys: (draft) => draft.iterate((node, position) => node.keyAt(position)),
  values,
  entries,
  forEach(draft, callback, self) {
    for (const position of draft.iterate((_, position) => position)) {
      const { node } = draft;
      Reflect.apply(callback as () => void, self, [draft.valueAt(node, position), node.keyAt(position), draft.proxy]);
    }
  },
};

function getOrInsert(draft: CollectionDraft, key: unknown, make: (key: unknown) => unknown): unknown {
  if (draft.node.find(key) < 0) draft.put(key, make(key));
  return draft.lookUp(key);
}

/**
 * Wraps `methods` so that they can be called on a draft's proxy. Leaves out the methods that `prototype` does not have
 * in this version of Node.js.
 */
function methodsLike(prototype: object, methods: Record<string | symbol, Method>): Map<string | symbol, unknown> {
  const names = Reflect.ownKeys(methods).filter((name) => name in prototype);
  return new Map(
    names.map((name) => {
      const method = methods[name]!;
      function onDraft(this: { [DRAFT]: CollectionDraft }, first: unknown, second: unknown): unknown {
        return method(this[DRAFT], first, second);
      }
      return [name, Object.freeze(onDraft)];
    }),
  );
}

const MAP_METHODS = methodsLike(Map.prototype, {
  ...SHARED,
  [Symbol.iterator]: entries,
  get: (draft, key) => draft.lookUp(key),
  set: (draft, key, value) => draft.put(key, value),
  getOrInsert: (draft, key, value) => getOrInsert(draft, key, () => value),
  getOrInsertComputed: (draft, key, make) => getOrInsert(draft, key, make as () => unknown),
});

const SET_METHODS = methodsLike(Set.prototype, {
  ...SHARED,
  [Symbol.iterator]: values,
  add: (draft, key) => draft.put(key, undefined),
});
