/**
 * The store that holds the user's state of a typed state machine.
 *
 * Handlers change the state as if it were ordinary objects. The store adds three things: a command that throws is
 * undone, a digest of the whole state is available in constant time, and the state can be written as a snapshot. A
 * command costs time only for the parts of the state that it touches.
 *
 * The state is a tree of nodes (nodes.ts), each with an incrementally updated hash (hash.ts). A handler runs in a
 * transaction (transaction.ts), and sees the nodes through proxies called drafts (draft.ts, list-draft.ts and
 * table-drafts.ts). At the commit, the objects that the handler has put into the state are copied into nodes
 * (build.ts). kinds.ts defines which values may be stored. encode.ts and decode.ts convert them to and from bytes.
 */
import { copy } from './build.ts';
import { ValueReader } from './decode.ts';
import { ValueWriter } from './encode.ts';
import { FORMAT_VERSION, MalformedValue, TAG, UnstorableValue } from './format.ts';
import { digestOf } from './hash.ts';
import type { Primitive } from './kinds.ts';
import { Container, Leaf, List, type Stored, type Table } from './nodes.ts';
import { Transaction } from './transaction.ts';

function asRoot(state: unknown, transaction?: Transaction): Stored {
  try {
    return transaction === undefined ? copy(state, 0) : transaction.settle(state, 0);
  } catch (error) {
    throw UnstorableValue.under('state', error);
  }
}

/**
 * A transaction for the dry run of a deploy. Unlike an ordinary transaction, it refuses to store NaN, which usually
 * comes from arithmetic on a missing field.
 */
class Rehearsal extends Transaction {
  override settle(value: unknown, depth: number): Stored {
    if (Number.isNaN(value)) throw new UnstorableValue('becomes NaN');
    return super.settle(value, depth);
  }
}

/**
 * Plain data with transactions, a digest and snapshots. Between transactions, no object occurs twice in the state or is
 * shared with outside code. A snapshot could not preserve such sharing, so a store that was restored from a snapshot
 * would behave differently from the original.
 */
export class Store<State = unknown> {
  #root: Stored;
  #busy = false;
  #commits = 0;

  /** Copies `initial`. Throws `UnstorableValue` if it is not plain data. */
  constructor(initial: State) {
    this.#root = asRoot(initial);
  }

  /** Rebuilds a store from the pieces that `snapshot()` yielded. Throws `MalformedValue` for any other bytes. */
  static restore<State = unknown>(pieces: Iterable<Uint8Array>): Store<State> {
    const { state, digest } = readSnapshot(pieces, 'stored');
    const store = new Store(undefined as State);
    store.#root = state as Stored;
    if (store.digest() !== digest) throw new MalformedValue('the content of the snapshot does not match its digest');
    return store;
  }

  /**
   * Runs `change` on the state, and commits its changes. The state stays unchanged if `change` throws, or if it puts a
   * value into the state that cannot be stored. `change` gets the state as a draft, and all drafts become invalid when
   * `change` ends. So to return a part of the state, `change` must encode that part and return the bytes.
   */
  transact<Result>(change: (state: State) => Result): Result {
    return this.#change(new Transaction(true), change, true);
  }

  /** Like `transact`, but always undoes the changes. It also throws if `change` stores NaN. */
  rehearse<Result>(change: (state: State) => Result): Result {
    return this.#change(new Rehearsal(true), change, false);
  }

  /** Calls `read` with a read-only view of the state: every change throws a `TypeError`. */
  view<Result>(read: (state: State) => Result): Result {
    this.#begin();
    const transaction = new Transaction(false);
    try {
      const result = read(transaction.lend(this.#root) as State);
      transaction.refuseChangedLeaves();
      return result;
    } finally {
      this.#busy = false;
      transaction.end(true);
    }
  }

  /** Returns a copy of the whole state as ordinary objects, for code that rebuilds the state, such as a migration. */
  copy(): State {
    return readSnapshot(this.snapshot(), 'value').state as State;
  }

  /**
   * Returns a hash of the state as 16 hexadecimal digits, in constant time. The hash depends only on the content and
   * its order, not on the changes that led to it.
   */
  digest(): string {
    this.#refuseIfBusy();
    return digestOf(this.#root);
  }

  /**
   * Yields the state in pieces of about 256 KiB. During the iteration, `view` may be called, but `transact` must not.
   */
  *snapshot(): Generator<Uint8Array> {
    this.#refuseIfBusy();
    const commits = this.#commits;
    for (const piece of writeSnapshot(this.#root)) {
      yield piece;
      if (this.#commits !== commits) throw new Error('the state was changed while its snapshot was being taken');
    }
  }

  #change<Result>(transaction: Transaction, change: (state: State) => Result, keeps: boolean): Result {
    this.#begin();
    let committed = false;
    try {
      const result = change(transaction.lend(this.#root) as State);
      const root = asRoot(this.#root, transaction);
      if (!keeps) return result;
      this.#root = root;
      this.#commits++;
      committed = true;
      return result;
    } finally {
      this.#busy = false;
      transaction.end(committed);
    }
  }

  #begin(): void {
    this.#refuseIfBusy();
    this.#busy = true;
  }

  #refuseIfBusy(): void {
    if (this.#busy) throw new Error('the store is in a transaction or view, and these cannot be nested');
  }
}

/** A piece of a snapshot ends as soon as it has this size. A single string or byte array is never split. */
const PIECE_BYTES = 256 * 1024;

function* keysAndValues(table: Table): Generator<unknown> {
  for (const entry of table.entries()) {
    yield entry.key;
    if (table.kind !== 'set') yield entry.value;
  }
}

/** Yields the pieces of a snapshot: the format's version, the state in the value format, and the digest as a string. */
function* writeSnapshot(root: Stored): Generator<Uint8Array> {
  const writer = new ValueWriter(Infinity);
  writer.byte(FORMAT_VERSION);
  const pending: Iterator<unknown>[] = [[root, digestOf(root)].values()];
  while (pending.length > 0) {
    const { done, value } = pending.at(-1)!.next();
    if (done) pending.pop();
    else if (value instanceof Container) {
      writer.head(TAG[value.kind], value.size);
      pending.push(value instanceof List ? value.values() : keysAndValues(value as Table));
    } else if (value instanceof Leaf) writer.leaf(value.value);
    else writer.primitive(value as Primitive);
    if (writer.length >= PIECE_BYTES) yield writer.take();
  }
  if (writer.length > 0) yield writer.take();
}

function readSnapshot(pieces: Iterable<Uint8Array>, as: 'value' | 'stored'): { state: unknown; digest: string } {
  const reader = new ValueReader(new Uint8Array(), Infinity, pieces[Symbol.iterator]());
  reader.version();
  const state = reader[as]();
  const digest = reader.value();
  reader.end();
  if (typeof digest !== 'string') throw new MalformedValue('the snapshot does not end with a digest');
  return { state, digest };
}
