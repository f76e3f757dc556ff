import { Draft, dataProperty, emptyTarget, type Scope, type Settle } from './draft.ts';
import { UnstorableValue } from './errors.ts';
import { addTerm, TERM } from './hash.ts';
import { hole, isIndex, MAX_ENTRIES, stepTo, strayProperty, tooMany } from './kinds.ts';
import { type List, NODE, type Stored } from './nodes.ts';

const TARGET = emptyTarget([]);

const indexOf = (key: string | symbol) => (typeof key === 'string' && isIndex(key) ? Number(key) : undefined);

/** An array. The native methods work on it through the traps. They make holes on their way, so only the commit refuses those. */
export class ListDraft extends Draft<List> {
  readonly #oldLength: number;
  /** What the open slots below the old length held. All slots from the old length on are open. */
  #opened: Map<number, Stored> | undefined;

  constructor(scope: Scope, node: List, parent: Draft | undefined, key: unknown) {
    super(TARGET, scope, node, parent, key);
    this.#oldLength = node.size;
  }

  get(_target: object, key: string | symbol): unknown {
    const { node } = this;
    if (key === 'length') return node.size;
    const index = indexOf(key);
    if (index === undefined) return key === NODE ? node : Reflect.get(Array.prototype, key, this.proxy);
    const value = node.items[index];
    if (typeof value !== 'object' || value === null) return value;
    if (this.scope.writable) this.#open(index);
    return this.scope.lend(value, this, index);
  }

  set(_target: object, key: string | symbol, value: unknown): boolean {
    const { items } = this.writableNode;
    const index = indexOf(key);
    if (index === undefined && key !== 'length') throw this.refusal(key, strayProperty('array', key));
    const length = index === undefined ? Number(value) : index + 1;
    if (length > MAX_ENTRIES) throw UnstorableValue.under(this.path, tooMany());
    if (index === undefined) {
      for (let cut = Math.max(0, Math.floor(length)); cut < items.length; cut++) this.#open(cut);
      items.length = length;
    } else {
      const admitted = this.admit(index, value);
      this.#open(index);
      items[index] = admitted;
    }
    return true;
  }

  deleteProperty(_target: object, key: string | symbol): boolean {
    const { items } = this.writableNode;
    const index = indexOf(key);
    if (index === undefined) return key !== 'length';
    this.#open(index);
    return delete items[index];
  }

  has(_target: object, key: string | symbol): boolean {
    return key in this.node.items;
  }

  ownKeys(): (string | symbol)[] {
    return Reflect.ownKeys(this.node.items);
  }

  getOwnPropertyDescriptor(target: object, key: string | symbol): PropertyDescriptor | undefined {
    const property = Object.getOwnPropertyDescriptor(this.node.items, key);
    return property === undefined || key === 'length' ? property : dataProperty(this.get(target, key));
  }

  settle(settle: Settle, depth: number): void {
    const { size } = this.node;
    for (const index of this.#opened?.keys() ?? []) if (index < size) this.#settleSlot(index, settle, depth);
    for (let index = this.#oldLength; index < size; index++) this.#settleSlot(index, settle, depth);
  }

  override release(committed: boolean): void {
    if (!committed) {
      const { items } = this.node;
      items.length = this.#oldLength;
      for (const [index, value] of this.#opened ?? []) items[index] = value;
    }
    super.release(committed);
  }

  #settleSlot(index: number, settle: Settle, depth: number): void {
    const { node } = this;
    try {
      if (!(index in node.items)) throw hole();
      const value = settle(node.items[index], depth + 1);
      node.items[index] = value;
      addTerm(node, 1, TERM.holds, index, value);
    } catch (error) {
      throw UnstorableValue.under(stepTo('array', index), error);
    }
  }

  #open(index: number): void {
    if (index >= this.#oldLength || this.#opened?.has(index)) return;
    const value = this.node.items[index] as Stored;
    this.#opened ??= new Map();
    this.#opened.set(index, value);
    addTerm(this.node, -1, TERM.holds, index, value);
  }
}
