/** A binary heap whose entries can move or leave at any time, without a search. */

export interface HeapEntry {
  /** The position in the heap's array, or -1 while the entry is not in the heap. Only the heap changes it. */
  position: number;
}

/** An entry that stands for an item. An item that can be in several heaps has a place for each. */
export class Place<Item> implements HeapEntry {
  readonly item: Item;
  position = -1;

  constructor(item: Item) {
    this.item = item;
  }
}

/** Returns a heap of places, which is ordered by their items. */
export const heapOfPlaces = <Item>(isBefore: (one: Item, other: Item) => boolean): Heap<Place<Item>> =>
  new Heap((one, other) => isBefore(one.item, other.item));

export class Heap<Entry extends HeapEntry> {
  readonly #entries: Entry[] = [];
  readonly #isBefore: (one: Entry, other: Entry) => boolean;

  /** `isBefore` must be a total order. `first` then does not depend on the order in which the entries were added. */
  constructor(isBefore: (one: Entry, other: Entry) => boolean) {
    this.#isBefore = isBefore;
  }

  get first(): Entry | undefined {
    return this.#entries[0];
  }

  /** All entries, in an order that depends on the history of additions and removals. */
  get entries(): readonly Entry[] {
    return this.#entries;
  }

  /** Call this after each change of an entry. It adds, moves or removes the entry. */
  update(entry: Entry, isMember: boolean): void {
    const { position } = entry;
    if (isMember) this.#settle(entry, position < 0 ? this.#entries.length : position);
    else if (position >= 0) {
      const last = this.#entries.pop() as Entry;
      if (last !== entry) this.#settle(last, position);
      entry.position = -1;
    }
  }

  /** Puts `entry` into the heap, sifting up or down from the vacant position `start`. */
  #settle(entry: Entry, start: number): void {
    const entries = this.#entries;
    const isBefore = this.#isBefore;
    let gap = start;
    while (gap > 0 && isBefore(entry, entries[(gap - 1) >>> 1]!)) gap = this.#move((gap - 1) >>> 1, gap);
    // After a move upwards, the entries below are in order already.
    for (let child = 2 * gap + 1; gap >= start && child < entries.length; child = 2 * gap + 1) {
      if (child + 1 < entries.length && isBefore(entries[child + 1]!, entries[child]!)) child++;
      if (!isBefore(entries[child]!, entry)) break;
      gap = this.#move(child, gap);
    }
    entries[gap] = entry;
    entry.position = gap;
  }

  #move(from: number, to: number): number {
    const entry = this.#entries[from]!;
    this.#entries[to] = entry;
    entry.position = to;
    return from;
  }
}
