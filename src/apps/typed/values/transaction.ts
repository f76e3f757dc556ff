/**
 * One transaction on a `Store`, which is one run of a command or query. The store keeps the state as a tree of nodes
 * (nodes.ts). The handler never gets a node itself. Instead, the transaction lends the handler:
 * - for a container (an object, array, Map or Set), a proxy called a draft (draft.ts);
 * - for a leaf (a Date or byte array), a copy.
 *
 * When the handler ends, the transaction either commits, by turning the changes into nodes, or undoes the changes.
 */
import { keepShape } from '../../../base/keep-shape.ts';
import { build, checkDepth, copy } from './build.ts';
import { type Draft, readOnly, type Scope } from './draft.ts';
import { UnstorableValue } from './format.ts';
import { hasProperties, isPrimitive, MAX_DEPTH, tooDeep } from './kinds.ts';
import { ListDraft } from './list-draft.ts';
import { Container, copyOf, type Entry, Leaf, List, type Stored, type Table } from './nodes.ts';
import { CollectionDraft, ObjectDraft } from './table-drafts.ts';
import { checkValue, unwrap } from './walk.ts';

/**
 * An item of the undo list, which is ordered newest first. It records that an entry was added to a table (linked) or
 * removed from it (unlinked). A table is the node of an object, Map or Set.
 */
interface Relinked {
  readonly table: Table;
  readonly entry: Entry;
  readonly wasLinked: boolean;
  readonly earlier: Relinked | undefined;
}

/** Tracks the drafts, and the copies of Dates and byte arrays, that one call of `transact` or `view` has handed out. */
export class Transaction implements Scope {
  readonly writable: boolean;
  ended = false;
  readonly #drafts: Draft[] = [];
  #relinked: Relinked | undefined = undefined;
  readonly #leaves: { readonly leaf: Leaf; readonly parent: Draft | undefined; readonly key: unknown }[] = [];

  constructor(writable: boolean) {
    this.writable = writable;
  }

  willRelink(table: Table, entry: Entry): void {
    this.#relinked = { table, entry, wasLinked: entry.linked, earlier: this.#relinked };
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
   * Converts a value that the command has left in the state into its stored form. Plain JavaScript objects are copied
   * into new nodes.
   *
   * The state must remain a tree, even if the command has put one node in several places. So the first place that the
   * commit visits gets the node itself, and every further place gets a copy. The commit visits the node's original
   * place too, because the command has read the node from there.
   */
  settle(value: unknown, depth: number): Stored {
    if (isPrimitive(value)) return value;
    if (value instanceof Leaf) {
      if (value.lent !== undefined) checkValue(value.lent);
      return value.changed ? new Leaf(value.lent!) : value;
    }
    const node = unwrap(value as object);
    if (!(node instanceof Container)) return this.#build(node, depth);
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

  /**
   * Throws if a query has changed a Date or byte array. Handlers get these as copies rather than proxies, so a write
   * can only be detected afterwards.
   */
  refuseChangedLeaves(): void {
    for (const { leaf, parent, key } of this.#leaves) if (leaf.changed) throw readOnly(parent?.pathTo(key) ?? 'state');
  }

  end(committed: boolean): void {
    if (!committed) this.#undoLinks();
    for (const draft of this.#drafts) draft.release(committed);
    for (const { leaf } of this.#leaves) leaf.lent = undefined;
    this.ended = true;
  }

  #build(source: object, depth: number): Stored {
    return build(source, depth, (child, below) => this.settle(child, below));
  }

  #undoLinks(): void {
    for (let change = this.#relinked; change !== undefined; change = change.earlier) {
      const { table, entry, wasLinked } = change;
      if (entry.linked === wasLinked) continue; // The change was recorded, but a stack overflow then prevented it.
      if (wasLinked) table.link(entry);
      else table.unlink(entry);
    }
  }

  #draftOf(node: Container): Draft | undefined {
    const draft = node.draftIndex < this.#drafts.length ? this.#drafts[node.draftIndex] : undefined;
    return draft?.node === node ? draft : undefined;
  }

  #draft(node: Container, parent: Draft | undefined, key: unknown): Draft {
    let draft: Draft;
    if (hasProperties(node.kind)) draft = new ObjectDraft(this, node as Table, parent, key);
    else if (node instanceof List) draft = new ListDraft(this, node, parent, key);
    else draft = new CollectionDraft(this, node as Table, parent, key);
    node.draftIndex = this.#drafts.push(draft) - 1;
    return draft;
  }
}

// Keep one transaction with each kind of draft alive, so that V8 does not discard the code it has optimized for them.
const example = new Transaction(false);
for (const container of [{}, [], new Map()]) example.lend(copy(container, 0));
keepShape(example);
