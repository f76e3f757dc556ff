/**
 * The draft of an array: the proxy through which a handler reads and changes an array in the state.
 *
 * The array's node (`List` in nodes.ts) stores each item in a slot, and has a hash over all items. A slot is *opened*
 * before it may change: its old value is saved for an undo, and is subtracted from the hash. When the command succeeds,
 * each open slot is *settled*: its final value is stored and added to the hash. See draft.ts.
 */
import { Draft, dataProperty, emptyTarget, type Scope, setOnHeir } from './draft.ts';
import { UnstorableValue } from './format.ts';
import { addItem, shiftItems } from './hash.ts';
import { hole, isIndex, MAX_ENTRIES, stepTo, strayProperty, tooMany } from './kinds.ts';
import { DRAFT, type List, type Stored } from './nodes.ts';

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

  /** `node.head` (the slot of the first item) and `node.slots.length` at the time when the draft was made. */
  readonly #oldHead: number;
  readonly #oldEnd: number;
  /**
   * The old value of each open slot below `#oldEnd`. The slots from `#oldEnd` on are new: they count as open, but have
   * no old value.
   */
  #opened: Map<number, Stored> | undefined;

  constructor(scope: Scope, node: List, parent: Draft | undefined, key: unknown) {
    super(TARGET, scope, node, parent, key);
    this.#oldHead = node.head;
    this.#oldEnd = node.slots.length;
  }

  get(_target: object, key: string | symbol): unknown {
    const { node } = this;
    if (key === 'length') return node.size;
    const index = indexOf(key);
    if (index !== undefined) return this.#read(index);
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
    if (index === undefined) {
      for (let at = head + length; at < slots.length; at++) this.#open(at);
      slots.length = head + length;
    } else {
      const admitted = this.admit(index, value);
      this.#open(head + index);
      slots[head + index] = admitted;
    }
    return true;
  }

  deleteProperty(_target: object, key: string | symbol): boolean {
    const { slots, head } = this.writableNode;
    const index = indexOf(key);
    if (index === undefined) return key !== 'length';
    this.#open(head + index);
    return delete slots[head + index];
  }

  has(_target: object, key: string | symbol): boolean {
    const { slots, head } = this.node;
    const index = indexOf(key);
    return index === undefined ? key in Array.prototype : head + index in slots;
  }

  ownKeys(): string[] {
    const { slots, head } = this.node;
    return [...Object.keys(slots.slice(head)), 'length'];
  }

  getOwnPropertyDescriptor(target: object, key: string | symbol): PropertyDescriptor | undefined {
    if (key === 'length') return { value: this.node.size, writable: true };
    return indexOf(key) !== undefined && this.has(target, key) ? dataProperty(this.get(target, key)) : undefined;
  }

  settle(depth: number): void {
    const { slots, head } = this.node;
    for (const at of this.#opened?.keys() ?? []) if (at >= head && at < slots.length) this.#settleSlot(at, depth);
    for (let at = Math.max(head, this.#oldEnd); at < slots.length; at++) this.#settleSlot(at, depth);
  }

  override release(committed: boolean): void {
    const { node } = this;
    if (committed) node.compact();
    else {
      node.head = this.#oldHead;
      node.slots.length = this.#oldEnd;
      for (const [at, value] of this.#opened ?? []) node.slots[at] = value;
    }
    super.release(committed);
  }

  #read(index: number): unknown {
    const { slots, head } = this.node;
    const value = slots[head + index];
    if (typeof value !== 'object' || value === null) return value;
    if (this.scope.writable) this.#open(head + index);
    return this.scope.lend(value, this, index);
  }

  #shift(): unknown {
    const node = this.writableNode;
    if (node.size === 0) return undefined;
    const first = this.#read(0);
    this.#open(node.head);
    node.slots[node.head++] = undefined;
    shiftItems(node);
    return first;
  }

  #settleSlot(at: number, depth: number): void {
    const { node } = this;
    try {
      if (!(at in node.slots)) throw hole();
      const value = this.scope.settle(node.slots[at], depth + 1);
      node.slots[at] = value;
      addItem(node, 1, at - node.head, value);
    } catch (error) {
      throw UnstorableValue.under(stepTo('array', at - node.head), error);
    }
  }

  #open(at: number): void {
    if (at >= this.#oldEnd || this.#opened?.has(at)) return;
    const { node } = this;
    const value = node.slots[at] as Stored;
    this.#opened ??= new Map();
    this.#opened.set(at, value);
    addItem(node, -1, at - node.head, value);
  }
}
