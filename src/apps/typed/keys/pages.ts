/**
 * Memory for many queues of bytes, outside the JavaScript heap. The table of idempotency keys (table.ts) has a queue for
 * each scope, and there may be one huge queue or a hundred thousand tiny ones.
 *
 * A buffer for each queue would waste memory on the tiny queues, and the huge queue would produce garbage all the time.
 * So a queue is a linked list of small pages, and a page that one queue has left is reused by any queue. Pages are cut
 * from large buffers, called slabs. A slab is given back when all its pages are free.
 *
 * An address is the position of a byte among all pages, and fits into 32 bits. Addresses depend on the history of this
 * copy, so they must never influence a result or a snapshot.
 */

const PAGE_BITS = 8;
const PAGE_BYTES = 1 << PAGE_BITS;
const SLAB_BITS = 18;
const SLAB_BYTES = 1 << SLAB_BITS;
const SLAB_PAGES = SLAB_BYTES / PAGE_BYTES;
/** Up to this many bytes, a loop copies faster than `Uint8Array.set` with a new view. */
const FEW_BYTES = 48;

class Slab {
  readonly bytes = new Uint8Array(SLAB_BYTES);
  /** For each page that a queue has filled, the address of the queue's next page. */
  readonly next = new Uint32Array(SLAB_PAGES);
  /** A stack of the numbers of the free pages. It has `freeCount` items. */
  readonly free = new Uint16Array(SLAB_PAGES).map((_, page) => SLAB_PAGES - 1 - page);
  freeCount = SLAB_PAGES;
}

const inSlab = (address: number): number => address & (SLAB_BYTES - 1);
const roomInPage = (address: number): number => PAGE_BYTES - (address & (PAGE_BYTES - 1));

export class Pages {
  readonly #slabs: (Slab | null)[] = [];
  /** No slab before this position has a free page. Preferring early slabs lets the later slabs become empty. */
  #firstWithRoom = 0;
  /** One empty slab is kept, or a queue at the edge of a slab would allocate a new slab for every page. */
  #emptySlab: Slab | null = null;

  /** Begins an empty queue, and returns its address. */
  open(): number {
    while (this.#slabs[this.#firstWithRoom]?.freeCount === 0) this.#firstWithRoom++;
    let slab = this.#slabs[this.#firstWithRoom];
    if (slab == null) {
      slab = this.#emptySlab ?? new Slab();
      this.#emptySlab = null;
      this.#slabs[this.#firstWithRoom] = slab;
    }
    return this.#firstWithRoom * SLAB_BYTES + slab.free[--slab.freeCount]! * PAGE_BYTES;
  }

  /** Frees the page that contains `address`. Call this for the last page of a queue that has become empty. */
  close(address: number): void {
    const position = address >>> SLAB_BITS;
    const slab = this.#slabOf(address);
    slab.free[slab.freeCount++] = inSlab(address) >>> PAGE_BITS;
    if (position < this.#firstWithRoom) this.#firstWithRoom = position;
    if (slab.freeCount < SLAB_PAGES) return;
    this.#slabs[position] = null;
    this.#emptySlab = slab;
  }

  /** Appends `bytes` to the queue that ends at `end`, and returns the new end. */
  append(end: number, bytes: Uint8Array): number {
    let address = end;
    for (let done = 0; done < bytes.length; ) {
      const slab = this.#slabOf(address);
      const room = roomInPage(address);
      const count = Math.min(room, bytes.length - done);
      copyRange(bytes, done, slab.bytes, inSlab(address), count);
      done += count;
      if (count < room) return address + count;
      const next = this.open();
      slab.next[inSlab(address) >>> PAGE_BITS] = next;
      address = next;
    }
    return address;
  }

  /** Fills `target` with the bytes from `start` on, and returns the address after them. */
  read(start: number, target: Uint8Array): number {
    let address = start;
    for (let done = 0; done < target.length; ) {
      const room = roomInPage(address);
      const count = Math.min(room, target.length - done);
      copyRange(this.#slabOf(address).bytes, inSlab(address), target, done, count);
      done += count;
      address = count < room ? address + count : this.#nextPage(address);
    }
    return address;
  }

  /** Returns the address that lies `count` bytes after `start` in its queue. */
  skip(start: number, count: number): number {
    return this.#advance(start, count, false);
  }

  /** Removes `count` bytes from the queue that begins at `start`, and returns the new start. */
  drop(start: number, count: number): number {
    return this.#advance(start, count, true);
  }

  #advance(start: number, count: number, frees: boolean): number {
    let address = start;
    let left = count;
    for (let room = roomInPage(address); left >= room; room = PAGE_BYTES) {
      const next = this.#nextPage(address);
      if (frees) this.close(address);
      left -= room;
      address = next;
    }
    return address + left;
  }

  #slabOf(address: number): Slab {
    return this.#slabs[address >>> SLAB_BITS] as Slab;
  }

  #nextPage(address: number): number {
    return this.#slabOf(address).next[inSlab(address) >>> PAGE_BITS]!;
  }
}

/** Copies `count` bytes from the offset `from` in `source` to the offset `to` in `target`. */
export function copyRange(source: Uint8Array, from: number, target: Uint8Array, to: number, count: number): void {
  if (count > FEW_BYTES) target.set(count === source.length ? source : source.subarray(from, from + count), to);
  else for (let at = 0; at < count; at++) target[to + at] = source[from + at]!;
}
