/**
 * Restores a state from a snapshot in pages (page-format.ts).
 *
 * Most of the time of a full restore would go into making millions of objects, and into collecting garbage among them.
 * So a page stays encoded until one of its entries is used. But every page is checked now: its bytes must be well
 * formed, and must add up to the digest. A damaged snapshot is therefore refused at once, and decoding a page in the
 * middle of a command cannot fail. The check also yields the keys, from which the index of each table is built.
 */

import { emptyNode, takeTally } from './build.ts';
import { malformed } from './decode.ts';
import type { Container, Settled } from './nodes.ts';
import { checkHead, checkPage, checkReference, decodeHead, decodePage, type Reference } from './page-format.ts';
import { type EncodedPage, Page, Pages } from './pages.ts';
import { BASE_WEIGHT, Tally } from './tally.ts';

/** Returns the root of the state. `rest` yields the pieces after the head, and is read to its end. */
export function restorePages(firstPiece: Uint8Array, rest: Iterator<Uint8Array>): Settled {
  const head = new Uint8Array(firstPiece);
  const nested = checkHead(head).references.map((reference) => restoreContainer(reference, rest));
  if (rest.next().done !== true) throw malformed('pieces follow its end');
  return decodeHead(head, nested);
}

function restoreContainer(reference: Reference, rest: Iterator<Uint8Array>): Container {
  const container = emptyNode(reference.kind);
  const pages: Page[] = [];
  const tally = new Tally(reference.kind);
  container.pages = new Pages(container, pages);
  while (pages.length < reference.pageCount) {
    const { done, value: piece } = rest.next();
    if (done === true) throw malformed('it ends too early');
    const bytes = new Uint8Array(piece); // The caller may reuse the memory of a piece.
    const start = container.size;
    const checked = checkPage(bytes, reference);
    if (start + checked.tally.size > reference.size) throw malformed('more entries than their container has');
    if (!container.addEncoded(checked.tally.size, checked.keys)) throw malformed('a key twice');
    const page = new Page(start, container.size, checked.tally.weight - BASE_WEIGHT);
    const nested = checked.references.map((inner) => restoreContainer(inner, rest));
    page.nested = nested;
    page.encoded = encodedPage(bytes, nested, checked.heapBytes);
    pages.push(page);
    tally.addPage(checked.tally);
  }
  checkReference(reference, tally);
  takeTally(container, tally);
  return container;
}

const encodedPage = (bytes: Uint8Array, nested: readonly Container[], heapBytes: number): EncodedPage => ({
  bytes,
  heapBytes,
  decode: () => decodePage(bytes, nested),
});
