/**
 * Finds the position of a key in a `Table` (table.ts). It is a hash table with linear probing in one typed array.
 *
 * A native Map would need all keys as JavaScript values. This index holds only 32 bits of each key's hash, so the pages
 * of a restored table can stay encoded until their entries are used.
 *
 * Keys come from clients. If the hash were public, a client could search for keys that all want the same cells, and
 * every lookup would scan them. So the hash depends on a secret of this thread. No result depends on the secret.
 */

import { randomHex } from '../../../base/random.ts';
import { secretHashOf } from './hash.ts';
import type { Primitive } from './kinds.ts';
import type { Container } from './nodes.ts';

/** The secret is drawn when this module loads, because a running machine has no access to real randomness. */
const SECRET = Number.parseInt(randomHex(4), 16) | 0;
const MIN_CELLS = 32;
const MAX_LOAD = 3 / 4;
/** The hash of an empty cell. Every real hash is odd. */
const EMPTY = 0;

const hashOf = (key: Primitive): number => secretHashOf(key, SECRET) | 1;

/** The key that was hashed last, and its hash. A command often reads an entry and then writes it. */
const recent: { key: Primitive; hash: number } = { key: undefined, hash: hashOf(undefined) };

function cachedHashOf(key: Primitive): number {
  if (key !== recent.key) {
    recent.hash = hashOf(key);
    recent.key = key;
  }
  return recent.hash;
}

export class TableIndex {
  /** Two numbers for each cell: the hash, and then the position. The number of cells is a power of two. */
  #cells = new Int32Array(2 * MIN_CELLS);
  #size = 0;

  static of(table: Container): TableIndex {
    const index = new TableIndex();
    for (let position = 0; position < table.slots.length; position++)
      if (table.isUsed(position)) index.add(table.keyAt(position), position);
    return index;
  }

  /** Returns the position of `key` in `table`, or -1. Keys are compared as a Map compares them. */
  find(key: unknown, table: Container): number {
    if (typeof key === 'object' ? key !== null : typeof key === 'symbol' || typeof key === 'function') return -1;
    return this.#search(key as Primitive, cachedHashOf(key as Primitive), table);
  }

  add(key: Primitive, position: number): void {
    this.#insert(cachedHashOf(key), position);
  }

  /**
   * Adds keys at the positions from `start` on, which `table` does not know. Returns false if a key occurs twice. All keys are
   * hashed first, so that the processor can wait for the memory of several cells at once.
   */
  addAll(keys: readonly Primitive[], start: number, table: Container): boolean {
    const hashes = keys.map(hashOf);
    const all = { keyAt: (position: number) => (position < start ? table.keyAt(position) : keys[position - start]) };
    for (let offset = 0; offset < keys.length; offset++) {
      if (this.#search(keys[offset], hashes[offset]!, all) >= 0) return false;
      this.#insert(hashes[offset]!, start + offset);
    }
    return true;
  }

  /** Does nothing if the index lacks this entry. */
  remove(key: Primitive, position: number): void {
    const cells = this.#cells;
    const mask = cells.length - 1;
    let free = this.#home(cachedHashOf(key));
    while (cells[free] !== EMPTY && cells[free + 1] !== position) free = this.#after(free);
    if (cells[free] === EMPTY) return;
    // A search ends at an empty cell, so the free cell would hide the entries behind it. Move each of them into the
    // free cell, unless the search for that entry begins behind the free cell.
    for (let at = this.#after(free); cells[at] !== EMPTY; at = this.#after(at)) {
      if (((at - this.#home(cells[at]!)) & mask) < ((at - free) & mask)) continue;
      cells[free] = cells[at]!;
      cells[free + 1] = cells[at + 1]!;
      free = at;
    }
    cells[free] = EMPTY;
    this.#size--;
  }

  /** Replaces each position by `moved[position]`. */
  move(moved: readonly number[]): void {
    const cells = this.#cells;
    for (let at = 0; at < cells.length; at += 2) if (cells[at] !== EMPTY) cells[at + 1] = moved[cells[at + 1]!]!;
    this.#rebuild();
  }

  #search(key: Primitive, hash: number, table: Pick<Container, 'keyAt'>): number {
    const cells = this.#cells;
    for (let at = this.#home(hash); cells[at] !== EMPTY; at = this.#after(at)) {
      if (cells[at] !== hash) continue;
      const candidate = table.keyAt(cells[at + 1]!);
      if (candidate === key || Object.is(candidate, key)) return cells[at + 1]!;
    }
    return -1;
  }

  #insert(hash: number, position: number): void {
    if (2 * this.#size >= MAX_LOAD * this.#cells.length) this.#rebuild();
    this.#put(this.#cells, hash, position);
    this.#size++;
  }

  /** Grows or shrinks the array to the least size that has room for one more entry. */
  #rebuild(): void {
    let count = MIN_CELLS;
    while (this.#size >= MAX_LOAD * count) count *= 2;
    const old = this.#cells;
    if (old.length === 2 * count) return;
    const cells = new Int32Array(2 * count);
    for (let at = 0; at < old.length; at += 2) if (old[at] !== EMPTY) this.#put(cells, old[at]!, old[at + 1]!);
    this.#cells = cells;
  }

  #put(cells: Int32Array, hash: number, position: number): void {
    let at = this.#home(hash, cells);
    while (cells[at] !== EMPTY) at = this.#after(at, cells);
    cells[at] = hash;
    cells[at + 1] = position;
  }

  /** Returns where the search for `hash` begins. It is taken from the highest bits, which are the best mixed. */
  #home(hash: number, cells: Int32Array = this.#cells): number {
    return (hash >>> (Math.clz32(cells.length) + 2)) << 1;
  }

  #after(at: number, cells: Int32Array = this.#cells): number {
    return (at + 2) & (cells.length - 1);
  }
}
