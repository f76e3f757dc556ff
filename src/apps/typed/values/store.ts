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
 *
 * A large container is treated in two special ways, so that a large state costs no more than the work that is done:
 * - Its entries are divided into pages (pages.ts). A snapshot is taken page by page while commands go on, and encodes
 *   only the pages that have changed (freeze.ts). After a restore, a page is decoded when it is first used (restore.ts).
 * - The small objects in it are kept as frozen, ordinary objects called records (records.ts).
 */

import type { FullestOwner } from '../../../base/alarms/fullest.ts';
import { assert } from '../../../core/assert.ts';
import type { FrozenState } from '../../../node/machine/frozen-state.ts';
import { copyState } from './build.ts';
import { PAGED_FORMAT_VERSION, UnstorableValue } from './format.ts';
import { Freezer } from './freeze.ts';
import { digestOf } from './hash.ts';
import { encodedHeapBytes, largeContainersIn } from './large-containers.ts';
import { LargestContainer } from './largest-container.ts';
import type { Settled } from './nodes.ts';
import type { Progressed } from './progress.ts';
import { restorePages } from './restore.ts';
import { plainCopyOf, restoreStream, writeStream } from './stream-format.ts';
import { Transaction } from './transaction.ts';

function asRoot(state: unknown, transaction?: Transaction, progressed?: Progressed): Settled {
  try {
    return transaction === undefined ? copyState(state, progressed) : transaction.settle(state, 0);
  } catch (error) {
    throw UnstorableValue.under('state', error);
  }
}

/**
 * A transaction for the dry run of a deploy. Unlike an ordinary transaction, it refuses to store NaN, which usually
 * comes from arithmetic on a missing field.
 */
class Rehearsal extends Transaction {
  override settle(value: unknown, depth: number): Settled {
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
  #root: Settled;
  #busy = false;
  #commits = 0;
  readonly #largest = new LargestContainer(() => this.#root);
  /** The transaction of the running `transact` or `rehearse`. */
  #changing: Transaction | null = null;
  #freezer: Freezer | null = null;
  /** False if no page is encoded. Only a restore makes encoded pages. */
  #mayHaveEncodedPages = false;

  /** Copies `initial`. Throws `UnstorableValue` if it is not plain data. */
  constructor(initial: State, progressed?: Progressed) {
    this.#root = asRoot(initial, undefined, progressed);
  }

  /**
   * Rebuilds a store from the pieces of `freeze()` or `snapshot()`, and reads `pieces` to their end. Throws
   * `MalformedValue` for any other bytes.
   */
  static restore<State = unknown>(pieces: Iterable<Uint8Array>): Store<State> {
    const rest = pieces[Symbol.iterator]();
    const first: Uint8Array = rest.next().value ?? new Uint8Array();
    const isPaged = first[0] === PAGED_FORMAT_VERSION;
    const store = new Store(undefined as State);
    store.#root = isPaged ? restorePages(first, rest) : restoreStream(first, rest);
    store.#mayHaveEncodedPages = isPaged;
    return store;
  }

  /**
   * Runs `change` on the state, and commits its changes. The state stays unchanged if `change` throws, or if it puts a
   * value into the state that cannot be stored. `change` gets the state as a draft, and all drafts become invalid when
   * `change` ends. So to return a part of the state, `change` must encode that part and return the bytes.
   */
  transact<Result>(change: (state: State) => Result): Result {
    return this.#change(new Transaction(true, this.#largest), change, true);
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

  /** Returns the node or record behind a draft of the running `transact`, or undefined if `proxy` is no such draft. */
  contentBehind(proxy: object): object | undefined {
    return this.#changing?.contentBehind(proxy);
  }

  /**
   * Returns a copy of the whole state as ordinary objects, for code that rebuilds the state, such as a migration.
   * `progressed` is called once for each piece of `snapshot()`.
   */
  copy(progressed?: Progressed): State {
    this.#refuseIfBusy();
    return plainCopyOf(this.#root, progressed) as State;
  }

  /**
   * Returns a hash of the state as 16 hexadecimal digits, in constant time. The hash depends only on the content and
   * its order, not on the changes that led to it.
   */
  digest(): string {
    this.#refuseIfBusy();
    return digestOf(this.#root);
  }

  /** Returns the path and the size of the container with the most entries. Null if all containers are small. */
  largestContainer(): FullestOwner | null {
    this.#refuseIfBusy();
    return this.#largest.find();
  }

  /** Estimates by how many bytes the heap will grow when the rest of a restored state is decoded. */
  deferredHeapBytes(): number {
    this.#refuseIfBusy();
    const bytes = this.#mayHaveEncodedPages ? encodedHeapBytes(largeContainersIn(this.#root)) : 0;
    this.#mayHaveEncodedPages = bytes > 0;
    return bytes;
  }

  /**
   * Yields the state as one encoded value, in pieces of about 256 KiB. Equal states yield equal bytes. During the
   * iteration, `view` may be called, but `transact` must not.
   */
  *snapshot(): Generator<Uint8Array> {
    this.#refuseIfBusy();
    const commits = this.#commits;
    for (const piece of writeStream(this.#root)) {
      yield piece;
      assert(this.#commits === commits, 'the state is not changed while its snapshot is being taken');
    }
  }

  /**
   * Returns the state of this moment, for a snapshot that is written while commands go on. `restore` accepts the bytes
   * of its pieces. Each piece but the first is a page, and is the same object in each snapshot until the page changes.
   */
  freeze(): FrozenState {
    this.#refuseIfBusy();
    this.#freezer ??= new Freezer();
    return this.#freezer.freeze(this.#root);
  }

  #change<Result>(transaction: Transaction, change: (state: State) => Result, keeps: boolean): Result {
    this.#begin();
    this.#changing = transaction;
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
      this.#changing = null;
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
