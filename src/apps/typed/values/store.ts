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

class Rehearsal extends Transaction {
  override settle(value: unknown, depth: number): Stored {
    if (Number.isNaN(value)) throw new UnstorableValue('becomes NaN');
    return super.settle(value, depth);
  }
}

/**
 * Plain data with transactions, a digest and snapshots. Between transactions it is a tree that shares nothing with
 * anybody, so it cannot be told from a store that was restored from its snapshot.
 */
export class Store<State = unknown> {
  #root: Stored;
  #busy = false;
  #commits = 0;

  /** Copies `initial`. Throws `UnstorableValue` if it is not plain data. */
  constructor(initial: State) {
    this.#root = asRoot(initial);
  }

  /** Throws `MalformedValue` unless `pieces` are those of one `snapshot()`. */
  static restore<State = unknown>(pieces: Iterable<Uint8Array>): Store<State> {
    const { state, digest } = readSnapshot(pieces, 'stored');
    const store = new Store(undefined as State);
    store.#root = state as Stored;
    if (store.digest() !== digest) throw new MalformedValue('the content of the snapshot does not match its digest');
    return store;
  }

  /**
   * Keeps all that `change` does to the state, or nothing if it throws or leaves something there that cannot be stored.
   * Drafts are of no use afterwards, so `change` encodes what it wants to return of them.
   */
  transact<Result>(change: (state: State) => Result): Result {
    return this.#change(new Transaction(true), change, true);
  }

  /** Like `transact`, but keeps nothing, and also throws if `change` stores NaN. */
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

  /** The whole state as new native objects, for code that rebuilds it, like a migration. */
  copy(): State {
    return readSnapshot(this.snapshot(), 'value').state as State;
  }

  /** 16 hexadecimal digits that depend on content and order alone, not on history. Takes constant time. */
  digest(): string {
    this.#refuseIfBusy();
    return digestOf(this.#root);
  }

  /** Yields the state in pieces of about 256 KiB. Views may run between them, transactions not. */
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

/** A piece ends with the first string, number or other part that takes it to this size. */
const PIECE_BYTES = 256 * 1024;

function* keysAndValues(table: Table): Generator<unknown> {
  for (const entry of table.entries()) {
    yield entry.key;
    if (table.kind !== 'set') yield entry.value;
  }
}

/** A store as pieces: the format's version, the state in the value format, and the digest as a string. */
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
