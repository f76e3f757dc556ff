/**
 * Divides a large container (nodes.ts) into pages. A *page* is a run of neighbouring entries, and becomes one piece of
 * a snapshot. It is the unit in which a snapshot notices a change (freeze.ts), and in which a restored state is decoded
 * (restore.ts).
 *
 * The entries stay in the container's slots, and a page only names a range of positions. A page is split when it
 * becomes too heavy, and joined with a neighbour when it becomes too light. No other page is affected, so its piece
 * keeps its bytes however many entries are added or deleted elsewhere.
 */

import { assert } from '../../../core/assert.ts';
import type { Primitive } from './kinds.ts';
import { BASE_WEIGHT } from './tally.ts';

/** The weight (tally.ts) up to which splitting and joining fill a page. A heavier entry gets a page of its own. */
const PAGE_WEIGHT = 16 * 1024;
const MAX_PAGE_WEIGHT = 2 * PAGE_WEIGHT;
const MIN_PAGE_WEIGHT = PAGE_WEIGHT / 4;

/** Stands for each key and value of a page that has not been decoded since the restore. No stored value is a symbol. */
export const ENCODED = Symbol('encoded');

/**
 * The invariant of code that needs a key or a value, and must not meet ENCODED. Going on would lose entries, and the
 * digest would not show that, because it is not computed from the slots. No snapshot can break this invariant, because
 * a restore checks every page before it accepts the state (restore.ts).
 */
export const DECODED_IN_TIME = 'a page of the restored state is decoded before its entries are used';

/** What the pages need of their container. See `Container` in nodes.ts. */
interface Paged {
  readonly slots: readonly unknown[];
  readonly weight: number;
  isUsed(position: number): boolean;
  weightAt(position: number): number;
  fill(start: number, keys: readonly Primitive[], values: readonly unknown[]): void;
}

/** The content of a restored page that nobody has read yet. The restore has checked the bytes. */
export interface EncodedPage {
  readonly bytes: Uint8Array;
  /** An estimate of how much of the heap the decoded entries will take. */
  readonly heapBytes: number;
  decode(): { readonly keys: readonly Primitive[]; readonly values: readonly unknown[] };
}

export class Page {
  /** The page has the entries from the position `start` up to, but not including, `end`. */
  start: number;
  end: number;
  weight: number;
  /** The weight before the running transaction first changed the page, or undefined if it has not changed the page. */
  oldWeight: number | undefined = undefined;
  /** The page that the running transaction has changed before this page. */
  changedEarlier: Page | undefined = undefined;
  encoded: EncodedPage | undefined = undefined;
  /** The piece of a snapshot that stands for the present content of the page. It must be told before that changes. */
  piece: { detach(): void } | undefined = undefined;
  /** The cached result of `largeContainersOf` (large-containers.ts). */
  nested: readonly Paged[] | undefined = undefined;

  constructor(start: number, end: number, weight: number) {
    this.start = start;
    this.end = end;
    this.weight = weight;
  }
}

export class Pages {
  readonly #container: Paged;
  /** The pages in order. No page is empty, and the positions between two pages are unused. */
  #list: Page[];
  /** The page that the running transaction has changed last. It leads to the other changed pages. */
  #changed: Page | undefined = undefined;
  /** The page that was found last. The next search is usually for the same page. */
  #recent: Page | undefined = undefined;

  /** A restore adds to `list` afterwards. */
  constructor(container: Paged, list: Page[]) {
    this.#container = container;
    this.#list = list;
  }

  /** Makes the pages for a container that has become large. */
  static divide(container: Paged): Pages {
    const whole = new Page(0, container.slots.length, container.weight - BASE_WEIGHT);
    return new Pages(container, whole.weight > MAX_PAGE_WEIGHT ? split(container, whole) : [whole]);
  }

  get list(): readonly Page[] {
    return this.#list;
  }

  decodeAt(position: number): void {
    this.decode(this.#at(position));
  }

  /** Makes sure that the entries of `page` are in the container's slots. */
  decode(page: Page): void {
    if (page.encoded === undefined) return;
    const { keys, values } = page.encoded.decode();
    const { slots } = this.#container;
    assert(values.length === page.end - page.start, 'an encoded page has one slot for each of its entries');
    for (let position = page.start; position < page.end; position++)
      assert(slots[position] === ENCODED, 'a page is decoded only into the slots that were kept for it');
    this.#container.fill(page.start, keys, values);
    page.encoded = undefined;
  }

  /**
   * Must be called before the entry at `position`, or anything below that entry, is changed. Returns its page. A
   * position beyond all pages belongs to the last page, whose range grows at the commit.
   */
  willChange(position: number): Page {
    const page = this.#at(position);
    if (page.oldWeight !== undefined) return page;
    this.#prepareChange(page);
    page.changedEarlier = this.#changed;
    this.#changed = page;
    page.oldWeight = page.weight;
    return page;
  }

  /** Ends a transaction that is undone. */
  undo(): void {
    for (let page = this.#takeChanged(); page !== undefined; page = this.#takeChanged()) {
      page.weight = page.oldWeight!;
      page.oldWeight = undefined;
    }
  }

  /** Ends a transaction that has committed. Drops, splits and joins the changed pages as their weights demand. */
  commit(): void {
    const { length } = this.#container.slots;
    const last = this.#list[this.#list.length - 1];
    for (let page = this.#changed; page !== undefined; page = page.changedEarlier) {
      page.oldWeight = undefined;
      page.end = page === last ? length : Math.min(page.end, length);
      if (page.weight === 0) this.#replace(page, []);
    }
    for (let page = this.#takeChanged(); page !== undefined; page = this.#takeChanged()) {
      if (page.weight > MAX_PAGE_WEIGHT) this.#replace(page, split(this.#container, page));
      else if (page.weight > 0 && page.weight < MIN_PAGE_WEIGHT) this.#joinNeighbour(page);
    }
  }

  /** Ends a transaction after which the container is no longer large. */
  dissolve(): void {
    for (const page of this.#list) this.#prepareChange(page);
  }

  /** Follows the entries to their new positions, when the container drops its unused slots. */
  move(moved: (position: number) => number): void {
    for (const page of this.#list) {
      page.start = moved(page.start);
      page.end = moved(page.end);
    }
  }

  #takeChanged(): Page | undefined {
    const page = this.#changed;
    if (page === undefined) return undefined;
    this.#changed = page.changedEarlier;
    page.changedEarlier = undefined;
    return page;
  }

  #prepareChange(page: Page): void {
    page.piece?.detach();
    page.piece = undefined;
    this.decode(page);
    page.nested = undefined;
  }

  #joinNeighbour(page: Page): void {
    const index = this.#indexAt(page.start);
    const fits = (other: Page | undefined): boolean => other !== undefined && other.weight + page.weight <= PAGE_WEIGHT;
    const neighbour = [index > 0 ? this.#list[index - 1] : undefined, this.#list[index + 1]].find(fits);
    if (neighbour === undefined) return;
    this.#prepareChange(neighbour);
    this.#replace(neighbour, []);
    page.start = Math.min(page.start, neighbour.start);
    page.end = Math.max(page.end, neighbour.end);
    page.weight += neighbour.weight;
    neighbour.weight = 0; // `commit` may still come to the neighbour, and must then skip it.
  }

  #replace(page: Page, parts: readonly Page[]): void {
    const index = this.#indexAt(page.start);
    if (parts.length === 0) this.#list.splice(index, 1);
    else if (parts.length === 1) this.#list[index] = parts[0]!;
    else this.#list = this.#list.slice(0, index).concat(parts, this.#list.slice(index + 1));
    this.#recent = undefined;
  }

  #at(position: number): Page {
    const recent = this.#recent;
    if (recent !== undefined && position >= recent.start && position < recent.end) return recent;
    this.#recent = this.#list[this.#indexAt(position)]!;
    return this.#recent;
  }

  /** Returns the index of the last page that starts at or before `position`. */
  #indexAt(position: number): number {
    const list = this.#list;
    let low = 0;
    let high = list.length - 1;
    if (list[high]!.start <= position) return high;
    while (low < high) {
      const middle = (low + high + 1) >> 1;
      if (list[middle]!.start <= position) low = middle;
      else high = middle - 1;
    }
    return low;
  }
}

function split(container: Paged, { start, end }: Page): Page[] {
  const parts: Page[] = [];
  let part: Page | undefined;
  for (let position = start; position < end; position++) {
    if (!container.isUsed(position)) continue;
    const weight = container.weightAt(position);
    if (part === undefined || part.weight + weight > PAGE_WEIGHT) {
      part = new Page(position, position, 0);
      parts.push(part);
    }
    part.end = position + 1;
    part.weight += weight;
  }
  return parts;
}
