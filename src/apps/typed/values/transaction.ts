/**
 * One transaction on a `Store`, which is one run of a command or query. The store keeps the state as a tree of nodes
 * (nodes.ts). The handler never gets a node itself. Instead, the transaction lends the handler:
 * - for a container (an object, array, Map or Set), a proxy called a draft (draft.ts);
 * - for a leaf (a Date or byte array), a copy;
 * - for a record (records.ts), a draft in a command, and the frozen record itself in a query.
 *
 * When the handler ends, the transaction either commits, by turning the changes into nodes, or undoes the changes.
 */

import { keepShape } from '../../../base/keep-shape.ts';
import { build, checkDepth, copy } from './build.ts';
import { type Draft, readOnly, type Scope } from './draft.ts';
import { Edit, type Settler } from './edit.ts';
import { UnstorableValue } from './format.ts';
import { hasProperties, isPrimitive, MAX_DEPTH, tooDeep } from './kinds.ts';
import type { LargestContainer } from './largest-container.ts';
import { ListDraft } from './list-draft.ts';
import { Container, copyOf, Leaf, List, type Settled } from './nodes.ts';
import { type FrozenRecord, isArrayRecord } from './records.ts';
import type { Table } from './table.ts';
import { CollectionDraft, ObjectDraft } from './table-drafts.ts';
import { checkValue, unwrap } from './walk.ts';

/** Among up to this many drafts, the draft of a record is searched linearly. */
const MAX_WITHOUT_INDEX = 16;

/** Tracks the drafts, and the copies of Dates and byte arrays, that one call of `transact` or `view` has handed out. */
export class Transaction implements Scope, Settler {
  readonly writable: boolean;
  ended = false;
  readonly #drafts: Draft[] = [];
  /** The drafts of records, by record, from the draft at MAX_WITHOUT_INDEX on. A record has no `draftIndex`. */
  #recordDrafts: Map<FrozenRecord, Draft> | undefined = undefined;
  /** The newest edit, which leads to the earlier edits. */
  #edit: Edit | undefined = undefined;
  #leaves: { readonly leaf: Leaf; readonly parent: Draft | undefined; readonly key: unknown }[] | undefined = undefined;
  readonly #largest: LargestContainer | null;

  constructor(writable: boolean, largest: LargestContainer | null = null) {
    this.writable = writable;
    this.#largest = largest;
  }

  willGrow(draft: Draft): void {
    this.#largest?.grew(draft.path, draft.pathKeys);
  }

  edit(node: Container): Edit {
    this.#edit = new Edit(node, this.#edit);
    return this.#edit;
  }

  thawed(draft: Draft, node: Container): void {
    node.draftIndex = this.#drafts.push(draft) - 1;
  }

  lendRecord(record: FrozenRecord, parent: Draft, key: unknown, position: number): object {
    const known = this.#draftOfRecord(record);
    if (known !== undefined) return known.proxy;
    const draft = isArrayRecord(record)
      ? new ListDraft(this, record, parent, key, position)
      : new ObjectDraft(this, record, parent, key, position);
    if (this.#drafts.push(draft) > MAX_WITHOUT_INDEX) {
      this.#recordDrafts ??= new Map();
      this.#recordDrafts.set(record, draft);
    }
    return draft.proxy;
  }

  lend(value: unknown, parent?: Draft, key?: unknown): unknown {
    if (value instanceof Container) return (this.#draftOf(value) ?? this.#draft(value, parent, key)).proxy;
    if (!(value instanceof Leaf)) return value;
    if (value.lent === undefined) {
      this.#leaves ??= [];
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
  settle(value: unknown, depth: number): Settled {
    if (isPrimitive(value)) return value;
    if (value instanceof Leaf) {
      if (value.lent !== undefined) checkValue(value.lent);
      return value.changed ? new Leaf(value.lent!) : value;
    }
    const node = unwrap(value as object);
    // Behind a draft there may be a record. The command has not changed it, so its entries need no settling.
    if (!(node instanceof Container)) return node === value ? this.#build(node, depth) : copy(node, depth);
    const draft = this.#draftOf(node);
    if (draft === undefined || draft.phase === 'settled') return copy(node, depth);
    if (draft.phase === 'settling') throw new UnstorableValue('contains itself: refer to it by an id instead');
    if (depth >= MAX_DEPTH) throw tooDeep();
    draft.phase = 'settling';
    draft.editIfAny?.settle(this, depth);
    draft.phase = 'settled';
    if (depth > draft.depth) checkDepth(node, depth);
    return node;
  }

  /**
   * Throws if a query has changed a Date or byte array. Handlers get these as copies rather than proxies, so a write
   * can only be detected afterwards.
   */
  refuseChangedLeaves(): void {
    if (this.#leaves === undefined) return;
    for (const { leaf, parent, key } of this.#leaves) if (leaf.changed) throw readOnly(parent?.pathTo(key) ?? 'state');
  }

  /**
   * Returns the node or record behind one of this transaction's drafts. Unlike `draftOf`, it runs no trap of another
   * proxy.
   */
  contentBehind(proxy: object): object | undefined {
    return this.#drafts.findLast((draft) => draft.proxy === proxy)?.content;
  }

  end(committed: boolean): void {
    for (let edit = this.#edit; edit !== undefined; edit = edit.earlier) {
      if (committed) edit.commit();
      else edit.undo();
    }
    if (this.#leaves !== undefined) for (const { leaf } of this.#leaves) leaf.lent = undefined;
    this.ended = true;
  }

  #build(source: object, depth: number): Settled {
    return build(source, depth, (child, below) => this.settle(child, below));
  }

  #draftOf(node: Container): Draft | undefined {
    const draft = node.draftIndex < this.#drafts.length ? this.#drafts[node.draftIndex] : undefined;
    return draft?.content === node ? draft : undefined;
  }

  #draftOfRecord(record: FrozenRecord): Draft | undefined {
    const searched = Math.min(this.#drafts.length, MAX_WITHOUT_INDEX);
    for (let index = 0; index < searched; index++)
      if (this.#drafts[index]!.content === record) return this.#drafts[index];
    return this.#recordDrafts?.get(record);
  }

  #draft(node: Container, parent: Draft | undefined, key: unknown): Draft {
    let draft: Draft;
    if (node instanceof List) draft = new ListDraft(this, node, parent, key);
    else if (hasProperties(node.kind)) draft = new ObjectDraft(this, node as Table, parent, key);
    else draft = new CollectionDraft(this, node as Table, parent, key);
    node.draftIndex = this.#drafts.push(draft) - 1;
    return draft;
  }
}

// Keep one transaction with each kind of draft alive, so that V8 does not discard the code it has optimized for them.
const example = new Transaction(false);
for (const container of [{}, [], new Map()]) example.lend(copy(container, 0));
example.edit(new List());
keepShape(example);
