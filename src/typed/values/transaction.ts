import { type Draft, readOnly, type Scope } from './draft.ts';
import { ListDraft } from './list-draft.ts';
import { Container, copyOf, Leaf, List, type Table } from './nodes.ts';
import { CollectionDraft, ObjectDraft } from './table-drafts.ts';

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
    if (value instanceof Container)
      return ((value.draft as Draft | undefined) ?? this.#draft(value, parent, key)).proxy;
    if (!(value instanceof Leaf)) return value;
    if (value.lent === undefined) {
      this.#leaves.push({ leaf: value, parent, key });
      value.lent = copyOf(value.value);
    }
    return value.lent;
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

  #draft(node: Container, parent: Draft | undefined, key: unknown): Draft {
    const draft =
      node instanceof List
        ? new ListDraft(this, node, parent, key)
        : new (node.kind === 'object' ? ObjectDraft : CollectionDraft)(this, node as Table, parent, key);
    this.#drafts.push(draft);
    node.draft = draft;
    return draft;
  }
}
