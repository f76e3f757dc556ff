import { keepShape } from '../../../service.ts';
import { build, checkDepth, copy } from './build.ts';
import { type Draft, readOnly, type Scope } from './draft.ts';
import { UnstorableValue } from './format.ts';
import { hasProperties, isPrimitive, MAX_DEPTH, tooDeep } from './kinds.ts';
import { ListDraft } from './list-draft.ts';
import { Container, copyOf, Leaf, List, type Stored, type Table } from './nodes.ts';
import { CollectionDraft, ObjectDraft } from './table-drafts.ts';
import { checkValue, unwrap } from './walk.ts';

/** One call of `transact` or `view`: the drafts and copies that it has lent, and how to undo what was done to them. */
export class Transaction implements Scope {
  readonly writable: boolean;
  ended = false;
  readonly #drafts: Draft[] = [];
  readonly #undos: (() => void)[] = [];
  readonly #leaves: { readonly leaf: Leaf; readonly parent: Draft | undefined; readonly key: unknown }[] = [];

  constructor(writable: boolean) {
    this.writable = writable;
  }

  onRollback(undo: () => void): void {
    this.#undos.push(undo);
  }

  lend(value: unknown, parent?: Draft, key?: unknown): unknown {
    if (value instanceof Container) return (this.#draftOf(value) ?? this.#draft(value, parent, key)).proxy;
    if (!(value instanceof Leaf)) return value;
    if (value.lent === undefined) {
      this.#leaves.push({ leaf: value, parent, key });
      value.lent = copyOf(value.value);
    }
    return value.lent;
  }

  /**
   * Makes a tree again of what the command has left behind. Native objects are copied. A node stays itself where it is
   * met first, so moving one is cheap, and is copied wherever else it is met. No meeting is missed: a command can only
   * have got a node by opening the slot that held it.
   */
  settle(value: unknown, depth: number): Stored {
    if (isPrimitive(value)) return value;
    if (value instanceof Leaf) {
      if (value.lent !== undefined) checkValue(value.lent);
      return value.changed ? new Leaf(value.lent!) : value;
    }
    const node = unwrap(value as object);
    if (!(node instanceof Container)) return build(node, depth, (child, below) => this.settle(child, below));
    const draft = this.#draftOf(node);
    if (draft === undefined || draft.phase === 'settled') return copy(node, depth);
    if (draft.phase === 'settling') throw new UnstorableValue('contains itself: refer to it by an id instead');
    if (depth >= MAX_DEPTH) throw tooDeep();
    draft.phase = 'settling';
    draft.settle(depth);
    draft.phase = 'settled';
    if (depth > draft.depth) checkDepth(node, depth);
    return node as List | Table;
  }

  /** Dates and bytes are native objects, so a write to them can only be noticed afterwards. */
  refuseChangedLeaves(): void {
    for (const { leaf, parent, key } of this.#leaves) if (leaf.changed) throw readOnly(parent?.pathTo(key) ?? 'state');
  }

  end(committed: boolean): void {
    if (!committed) for (const undo of this.#undos.reverse()) undo();
    for (const draft of this.#drafts) draft.release(committed);
    for (const { leaf } of this.#leaves) leaf.lent = undefined;
    this.ended = true;
  }

  #draftOf(node: Container): Draft | undefined {
    const draft = this.#drafts[node.draftIndex];
    return draft?.node === node ? draft : undefined;
  }

  #draft(node: Container, parent: Draft | undefined, key: unknown): Draft {
    const draft =
      node instanceof List
        ? new ListDraft(this, node, parent, key)
        : new (hasProperties(node.kind) ? ObjectDraft : CollectionDraft)(this, node as Table, parent, key);
    node.draftIndex = this.#drafts.push(draft) - 1;
    return draft;
  }
}

const example = new Transaction(false);
for (const container of [{}, [], new Map()]) example.lend(copy(container, 0));
keepShape(example);
