/**
 * Finds the record of an idempotency key by the key's id. It is a hash table with linear probing in one typed array, so
 * a million keys give the garbage collector nothing to do. A slot has 32 bits of a hash, and the record's address.
 *
 * An id is a public function of the key. If the id alone chose the slot, a client could search for keys that all want
 * the same slots, and every call would then scan them. So the hash mixes the id with a secret of this thread. Copies of
 * the state therefore order their slots differently. No result depends on that order, and no snapshot contains it.
 */
import { randomHex } from '../../../base/random.ts';
import type { Pages } from './pages.ts';
import { Header } from './record.ts';

/** The secret is drawn when this module loads, because a running machine has no access to real randomness. */
const SECRET = Int32Array.from({ length: 2 }, () => Number.parseInt(randomHex(4), 16));
const MIN_SLOTS = 16;
const MAX_LOAD = 3 / 4;
const MIN_LOAD = 1 / 16;
/** The hash of an empty slot. Every real hash is odd. */
const EMPTY = 0;

function mixed(word: number): number {
  const product = Math.imul(word ^ (word >>> 16), 0x21f0aaad);
  return Math.imul(product ^ (product >>> 15), 0x735a2d97);
}

const hashOf = (header: Header): number =>
  mixed(mixed(header.idWord(0) ^ SECRET[0]!) + (header.idWord(1) ^ SECRET[1]!)) | 1;

export class KeyIndex {
  readonly #pages: Pages;
  /** Two numbers for each slot: the hash, and then the address. The number of slots is a power of two. */
  #slots = new Int32Array(2 * MIN_SLOTS);
  #size = 0;
  readonly #candidate = new Header();

  constructor(pages: Pages) {
    this.#pages = pages;
  }

  /** Returns the address of the record that has the id of `wanted`, or null. */
  find(wanted: Header): number | null {
    const slots = this.#slots;
    const hash = hashOf(wanted);
    for (let at = this.#home(hash); slots[at] !== EMPTY; at = this.#after(at)) {
      if (slots[at] !== hash) continue;
      const address = slots[at + 1]! >>> 0;
      this.#pages.read(address, this.#candidate.bytes);
      if (this.#candidate.hasIdOf(wanted)) return address;
    }
    return null;
  }

  add(header: Header, address: number): void {
    this.reserve(++this.#size);
    this.#put(hashOf(header), address);
  }

  /** Removes the record at `address`, which must have been added with this header. */
  remove(header: Header, address: number): void {
    const slots = this.#slots;
    const mask = slots.length - 1;
    let gap = this.#home(hashOf(header));
    while (slots[gap + 1] !== (address | 0)) gap = this.#after(gap);
    // A search ends at an empty slot, so the gap would hide the entries behind it. Move each of them into the gap,
    // unless the search for that entry begins behind the gap.
    for (let at = this.#after(gap); slots[at] !== EMPTY; at = this.#after(at)) {
      if (((at - this.#home(slots[at]!)) & mask) < ((at - gap) & mask)) continue;
      slots[gap] = slots[at]!;
      slots[gap + 1] = slots[at + 1]!;
      gap = at;
    }
    slots[gap] = EMPTY;
    const count = slots.length / 2;
    if (--this.#size < MIN_LOAD * count && count > MIN_SLOTS) this.#resize(count / 2);
  }

  /** Makes room for `size` records in all. */
  reserve(size: number): void {
    let count = this.#slots.length / 2;
    if (size <= MAX_LOAD * count) return;
    while (size > MAX_LOAD * count) count *= 2;
    this.#resize(count);
  }

  #resize(count: number): void {
    const old = this.#slots;
    this.#slots = new Int32Array(2 * count);
    for (let at = 0; at < old.length; at += 2) if (old[at] !== EMPTY) this.#put(old[at]!, old[at + 1]!);
  }

  #put(hash: number, address: number): void {
    const slots = this.#slots;
    let at = this.#home(hash);
    while (slots[at] !== EMPTY) at = this.#after(at);
    slots[at] = hash;
    slots[at + 1] = address;
  }

  /** Returns the position at which the search for `hash` begins. It is taken from the highest bits, the best mixed. */
  #home(hash: number): number {
    return (hash >>> (Math.clz32(this.#slots.length) + 2)) << 1;
  }

  #after(at: number): number {
    return (at + 2) & (this.#slots.length - 1);
  }
}
