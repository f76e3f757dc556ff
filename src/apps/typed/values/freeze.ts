/**
 * Takes a snapshot of a `Store` while commands go on, by copy on write. See src/node/machine/frozen-state.ts for the
 * contract, and page-format.ts for the bytes.
 *
 * Each page (pages.ts) is represented by a `Piece`. While the page is unchanged, the piece is *attached* to it, and
 * encodes the live entries on demand. Before the page changes, it *detaches* its piece. If a frozen state has not got
 * past that piece yet, the piece first saves its bytes. The page gets a new piece in the next snapshot.
 *
 * Freezing looks only at the root and at the pages of the outermost large containers. That is enough, because a command
 * can reach a nested container only through the page that holds it. That page then detaches its piece, which notes the
 * pieces of its nested containers while they are still unchanged.
 */

import { assert } from '../../../core/assert.ts';
import type { FrozenPiece, FrozenState } from '../../../node/machine/frozen-state.ts';
import { largeContainersIn, largeContainersOf } from './large-containers.ts';
import type { Container, Settled } from './nodes.ts';
import { type CheckedPage, checkHead, checkPage, checkReference, PieceWriter, type Reference } from './page-format.ts';
import type { Page } from './pages.ts';
import { Tally } from './tally.ts';

/** The pieces of each of several large containers. */
type Nested = readonly (readonly Piece[])[];

type Checked = Pick<CheckedPage, 'tally' | 'references'>;

/** Makes the frozen states of one store, and knows which of them are open. */
export class Freezer {
  readonly writer = new PieceWriter();
  readonly open = new Set<Frozen>();
  /** The detached pieces that hold their bytes for an open frozen state. */
  readonly saved: Piece[] = [];

  freeze(root: Settled): FrozenState {
    const frozen = new Frozen(this, this.writer.encodeHead(root), this.piecesOf(largeContainersIn(root)));
    this.open.add(frozen);
    return frozen;
  }

  piecesOf(containers: readonly Container[]): Nested {
    return containers.map((container) =>
      container.pages!.list.map((page) => {
        page.piece ??= new Piece(this, container, page);
        return page.piece as Piece;
      }),
    );
  }

  release(frozen: Frozen): void {
    this.open.delete(frozen);
    if (this.open.size === 0) for (const piece of this.saved.splice(0)) piece.forget();
  }
}

class Piece implements FrozenPiece {
  /** The frozen state that has last got past this piece, and so does not need it any more. */
  passedBy: object | undefined = undefined;
  readonly #freezer: Freezer;
  /** Undefined once the piece is detached. */
  #source: { readonly container: Container; readonly page: Page } | undefined;
  /** The bytes, while the piece is being yielded or is saved. */
  #bytes: Uint8Array | undefined = undefined;
  #nested: Nested | undefined = undefined;
  #checked: Checked | undefined = undefined;

  constructor(freezer: Freezer, container: Container, page: Page) {
    this.#freezer = freezer;
    this.#source = { container, page };
  }

  bytes(): Uint8Array {
    if (this.#bytes !== undefined) return this.#bytes;
    const { container, page } = this.#attached;
    return page.encoded?.bytes ?? this.#freezer.writer.encodePage(container, page);
  }

  /** The pieces of the large containers that this piece refers to. */
  nested(): Nested {
    this.#nested ??= this.#freezer.piecesOf(largeContainersOf(this.#attached.container, this.#attached.page));
    return this.#nested;
  }

  /** Returns what the bytes contain. The first call encodes the page, and keeps the bytes until `pass` is called. */
  check(owner: Reference): Checked {
    if (this.#checked === undefined) {
      this.#bytes = this.bytes();
      const { tally, references } = checkPage(this.#bytes, owner);
      this.#checked = { tally, references };
    }
    return this.#checked;
  }

  pass(token: object): void {
    this.passedBy = token;
    if (this.#source !== undefined) this.#bytes = undefined;
  }

  detach(): void {
    const { open, saved } = this.#freezer;
    if ([...open].some(({ token }) => token !== this.passedBy)) {
      this.#bytes = this.bytes();
      this.nested();
      saved.push(this);
    } else this.forget();
    this.#source = undefined;
  }

  /** Frees the content of a detached piece. The worker may hold on to the piece until its next snapshot. */
  forget(): void {
    this.#bytes = undefined;
    this.#nested = undefined;
  }

  get #attached(): { readonly container: Container; readonly page: Page } {
    assert(this.#source !== undefined, 'a piece of a snapshot is read only in its turn');
    return this.#source;
  }
}

class Frozen implements FrozenState {
  /** Stands for this frozen state in the pieces, which outlive it and must not keep its content in memory. */
  readonly token = {};
  readonly #freezer: Freezer;
  readonly #head: Uint8Array;
  readonly #nested: Nested;

  constructor(freezer: Freezer, head: Uint8Array, nested: Nested) {
    this.#freezer = freezer;
    this.#head = head;
    this.#nested = nested;
  }

  /** The head holds the live digest and the live hashes of the containers. The pages must add up to those. */
  *pieces(): Generator<FrozenPiece, void> {
    const head = this.#head;
    const { references } = checkHead(head);
    yield { bytes: () => head };
    yield* this.#piecesOf(references, this.#nested);
  }

  release(): void {
    this.#freezer.release(this);
  }

  *#piecesOf(references: readonly Reference[], nested: Nested): Generator<Piece, void> {
    for (const [index, reference] of references.entries()) {
      const tally = new Tally(reference.kind);
      for (const piece of nested[index] ?? []) {
        const checked = piece.check(reference);
        const below = piece.nested();
        yield piece;
        piece.pass(this.token);
        tally.addPage(checked.tally);
        yield* this.#piecesOf(checked.references, below);
      }
      checkReference(reference, tally);
    }
  }
}
