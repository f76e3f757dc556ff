/** The draft (draft.ts) of an array: the proxy through which a handler reads and changes an array in the state. */

import { Draft, dataProperty, emptyTarget, type Scope, setOnHeir } from './draft.ts';
import { UnstorableValue } from './format.ts';
import { isIndex, MAX_ENTRIES, strayProperty, tooMany } from './kinds.ts';
import { NOTED_ENTRIES } from './largest-container.ts';
import { DRAFT, List } from './nodes.ts';
import type { ArrayRecord } from './records.ts';

const TARGET = emptyTarget([]);

const indexOf = (key: string | symbol) => (typeof key === 'string' && isIndex(key) ? Number(key) : undefined);

/**
 * Native array methods such as `splice` run unchanged on the proxy, and this class implements the traps that they hit.
 * Only `shift` is replaced, by a version that takes constant time.
 *
 * A stored array must not have holes, but the native methods make temporary holes. So holes are refused only when the
 * draft is settled.
 */
export class ListDraft extends Draft<List> {
  static readonly #shiftMethod = Object.freeze(function shift(this: { [DRAFT]?: ListDraft }): unknown {
    const draft = this[DRAFT];
    return draft?.proxy === this ? draft.#shift() : Array.prototype.shift.call(this);
  });

  constructor(scope: Scope, content: List | ArrayRecord, parent?: Draft, key?: unknown, position?: number) {
    super(TARGET, scope, content, parent, key, position);
  }

  get(_target: object, key: string | symbol): unknown {
    const content = this.#content;
    if (key === 'length') return content instanceof List ? content.size : content.length;
    const index = indexOf(key);
    if (index !== undefined) return this.#item(content, index);
    if (key === 'shift') return ListDraft.#shiftMethod;
    return key === DRAFT ? this : Reflect.get(Array.prototype, key, this.proxy);
  }

  set(_target: object, key: string | symbol, value: unknown, receiver: unknown): boolean {
    if (receiver !== this.proxy) return setOnHeir(receiver, key, value);
    const { slots, head } = this.writableNode;
    const index = indexOf(key);
    if (index === undefined && key !== 'length') throw this.refusal(key, strayProperty('array', key));
    const length = index === undefined ? Number(value) : index + 1;
    if (length >>> 0 !== length) throw new RangeError('Invalid array length');
    if (length > MAX_ENTRIES) throw UnstorableValue.under(this.path, tooMany());
    const { edit } = this;
    if (index === undefined) {
      for (let at = head + length; at < slots.length; at++) edit.open(at);
      slots.length = head + length;
    } else {
      const admitted = this.admit(index, value);
      if (length % NOTED_ENTRIES === 0) this.scope.willGrow(this);
      edit.open(head + index);
      slots[head + index] = admitted;
    }
    return true;
  }

  deleteProperty(_target: object, key: string | symbol): boolean {
    const { slots, head } = this.writableNode;
    const index = indexOf(key);
    if (index === undefined) return key !== 'length';
    this.edit.open(head + index);
    return delete slots[head + index];
  }

  has(_target: object, key: string | symbol): boolean {
    const content = this.#content;
    const index = indexOf(key);
    if (index === undefined) return key in Array.prototype;
    return content instanceof List ? content.head + index in content.slots : index < content.length;
  }

  ownKeys(): string[] {
    const content = this.#content;
    return [...Object.keys(content instanceof List ? content.slots.slice(content.head) : content), 'length'];
  }

  getOwnPropertyDescriptor(target: object, key: string | symbol): PropertyDescriptor | undefined {
    if (key === 'length') return { value: this.get(target, key), writable: true };
    return indexOf(key) !== undefined && this.has(target, key) ? dataProperty(this.get(target, key)) : undefined;
  }

  get #content(): List | ArrayRecord {
    return this.content as List | ArrayRecord;
  }

  #item(content: List | ArrayRecord, index: number): unknown {
    if (content instanceof List) return this.read(content, content.head + index);
    const item = content[index];
    return typeof item === 'object' && item !== null ? this.scope.lendRecord(item, this, index, index) : item;
  }

  #shift(): unknown {
    const node = this.writableNode;
    if (node.size === 0) return undefined;
    const first = this.read(node, node.head);
    this.edit.open(node.head);
    node.shift();
    return first;
  }
}
