/**
 * The drafts of objects, Maps and Sets: the proxies through which a handler reads and changes such containers in the
 * state. An "entry" here is one property of an object, or one element of a Map or Set.
 *
 * Each container has a hash, which is a sum with one addend for each entry. Before an entry can change, the draft
 * "opens" it: it saves the old value for an undo, and subtracts the entry's addend from the hash. When the command
 * succeeds, the draft "settles" each open entry: it stores the final value, and adds the new addend. See draft.ts.
 */

import { Draft, dataProperty, emptyTarget, type Scope, setOnHeir } from './draft.ts';
import { UnstorableValue } from './format.ts';
import { addValue } from './hash.ts';
import { checkedKey, isLock, MAX_ENTRIES, type Primitive, stepTo, strayProperty, tooMany } from './kinds.ts';
import { DRAFT, type Entry, type Stored, type Table } from './nodes.ts';

const TARGET = emptyTarget({});
const DICTIONARY_TARGET = emptyTarget(Object.create(null));

/** One element in a linked list of the entries that a draft has opened. */
interface Opened {
  readonly entry: Entry;
  /** The entry's value before it was opened. It is restored if the command is undone. */
  readonly before: unknown;
  readonly earlier: Opened | undefined;
}

abstract class TableDraft extends Draft<Table> {
  /**
   * The opened entries, newest first. Most drafts open only one or two entries, and a linked list of that length takes
   * less memory than an array.
   */
  #opened: Opened | undefined = undefined;

  constructor(scope: Scope, node: Table, parent: Draft | undefined, key: unknown) {
    super(node.kind === 'dictionary' ? DICTIONARY_TARGET : TARGET, scope, node, parent, key);
  }

  read(entry: Entry | undefined): unknown {
    const value = entry?.value;
    if (typeof value !== 'object' || value === null) return value;
    if (this.scope.writable) this.#open(entry!);
    return this.scope.lend(value, this, entry!.key);
  }

  write(key: Primitive, value: unknown): void {
    const node = this.writableNode;
    const admitted = this.admit(key, value);
    const entry = node.find(key);
    if (entry !== undefined) {
      this.#open(entry);
      entry.value = admitted;
      return;
    }
    if (node.size >= MAX_ENTRIES) throw UnstorableValue.under(this.path, tooMany());
    const added = node.entryFor(key, admitted);
    added.open = true;
    this.#opened = { entry: added, before: undefined, earlier: this.#opened };
    this.scope.willRelink(node, added);
    node.link(added);
  }

  remove(key: unknown): boolean {
    const node = this.writableNode;
    const entry = node.find(key);
    if (entry === undefined) return false;
    this.#open(entry);
    this.scope.willRelink(node, entry);
    node.unlink(entry);
    return true;
  }

  settle(depth: number): void {
    const { node } = this;
    for (let opened = this.#opened; opened !== undefined; opened = opened.earlier) {
      const { entry } = opened;
      if (!entry.linked) continue;
      try {
        const value = this.scope.settle(entry.value, depth + 1);
        if (value !== entry.value) entry.value = value;
      } catch (error) {
        throw UnstorableValue.under(stepTo(node.kind, entry.key), error);
      }
      addValue(node, 1, entry.keyHash, entry.value as Stored);
    }
  }

  override release(committed: boolean): void {
    for (let opened = this.#opened; opened !== undefined; opened = opened.earlier) {
      const { entry, before } = opened;
      entry.open = false;
      if (!committed) entry.value = before;
    }
    super.release(committed);
  }

  #open(entry: Entry): void {
    if (entry.open) return;
    this.#opened = { entry, before: entry.value, earlier: this.#opened };
    entry.open = true;
    addValue(this.node, -1, entry.keyHash, entry.value as Stored);
  }
}

/**
 * Whether a key that is missing from the object is inherited from `Object.prototype`. `__proto__` is treated as not
 * inherited. Otherwise `state.users[name].age = 3` would modify `Object.prototype` when `name` is `'__proto__'`.
 */
const isInherited = ({ kind }: Table, key: string | symbol) =>
  kind === 'object' && key !== '__proto__' && key in Object.prototype;

export class ObjectDraft extends TableDraft {
  get(_target: object, key: string | symbol): unknown {
    if (key === DRAFT) return this;
    const entry = this.node.find(key);
    if (entry !== undefined) return this.read(entry);
    return isInherited(this.node, key) ? Reflect.get(Object.prototype, key) : undefined;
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
    return this.node.find(key) !== undefined || isInherited(this.node, key);
  }

  ownKeys(): string[] {
    return Array.from(this.node.entries(), (entry) => entry.key as string);
  }

  getOwnPropertyDescriptor(_target: object, key: string | symbol): PropertyDescriptor | undefined {
    const entry = this.node.find(key);
    return entry && dataProperty(this.read(entry));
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
    const node = this.writableNode;
    while (node.first !== undefined) this.remove(node.first.key);
  }

  valueAt(entry: Entry): unknown {
    return this.node.kind === 'map' ? this.read(entry) : entry.key;
  }

  /**
   * Returns an iterator that behaves like that of a native Map or Set. It visits entries that are added during the
   * iteration, skips those that are deleted, and can be resumed after a `break`.
   */
  iterate<T>(pick: (entry: Entry) => T): IterableIterator<T> {
    let seen: Entry | undefined;
    let done = false;
    const iterator = Object.create(ITERATOR_PROTOTYPE);
    iterator.next = (): IteratorResult<T> => {
      if (!done) seen = this.node.after(seen);
      done = seen === undefined;
      return seen === undefined ? { done: true, value: undefined } : { done: false, value: pick(seen) };
    };
    return iterator;
  }
}

const ITERATOR_PROTOTYPE: object = Object.getPrototypeOf(Object.getPrototypeOf([].values()));

type Method = (draft: CollectionDraft, first: unknown, second: unknown) => unknown;

const entries: Method = (draft) => draft.iterate((entry) => [entry.key, draft.valueAt(entry)]);
const values: Method = (draft) => draft.iterate((entry) => draft.valueAt(entry));

const SHARED: Record<string, Method> = {
  has: (draft, key) => draft.node.find(key) !== undefined,
  delete: (draft, key) => draft.remove(key),
  clear: (draft) => draft.clear(),
  keys: (draft) => draft.iterate((entry) => entry.key),
  values,
  entries,
  forEach(draft, callback, self) {
    for (const entry of draft.iterate((one) => one)) {
      Reflect.apply(callback as () => void, self, [draft.valueAt(entry), entry.key, draft.proxy]);
    }
  },
};

function getOrInsert(draft: CollectionDraft, key: unknown, make: (key: unknown) => unknown): unknown {
  if (draft.node.find(key) === undefined) draft.put(key, make(key));
  return draft.read(draft.node.find(key));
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
  get: (draft, key) => draft.read(draft.node.find(key)),
  set: (draft, key, value) => draft.put(key, value),
  getOrInsert: (draft, key, value) => getOrInsert(draft, key, () => value),
  getOrInsertComputed: (draft, key, make) => getOrInsert(draft, key, make as () => unknown),
});

const SET_METHODS = methodsLike(Set.prototype, {
  ...SHARED,
  [Symbol.iterator]: values,
  add: (draft, key) => draft.put(key, undefined),
});
