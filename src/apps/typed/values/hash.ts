/**
 * The hash functions for the `Store` that holds a typed machine's state. Workers compare their states by the resulting
 * digest.
 *
 * The hash of a container, such as an object or a map, is a sum with one term for each entry. So a change of one entry
 * updates the hash in constant time: it subtracts the old term (`sign` -1), and adds the new term (`sign` 1).
 *
 * A value is hashed to 64 bits, and a key to 32. The 64 bits are two independent halves, which a processor can compute
 * in parallel.
 *
 * The hash detects accidents, not attacks. Digests are stored and compared later, so any change to these functions is a
 * change of the stored format.
 */

import type { Primitive } from './kinds.ts';

/** A 64-bit hash as two 32-bit halves. Every node in the tree of a `Store` has these fields. */
export interface Hashed {
  high: number;
  low: number;
}

/** An ASCII string within encoded bytes. Hashing it in place is faster than making the string first. */
export class AsciiText {
  readonly bytes: Uint8Array;
  start = 0;
  length = 0;

  constructor(bytes: Uint8Array) {
    this.bytes = bytes;
  }
}

export type Hashable = Primitive | Hashed | AsciiText;

const HIGH = 0x85eb_ca6b | 0;
const LOW = 0xc2b2_ae35 | 0;
const SEED = { high: 0x243f_6a88, low: 0x1319_8a2e } as const;
const TYPE = { string: 1, bigint: 2, number: 3, object: 4, other: 5, bytes: 6 } as const;
const FLOAT = new DataView(new ArrayBuffer(8));

/** The `hash…` functions leave their result here, so that hashing allocates nothing. */
const last: Hashed = { high: 0, low: 0 };

function mix(hash: number, word: number, multiplier: number): number {
  const product = Math.imul(hash ^ word, multiplier);
  const folded = Math.imul(product ^ (product >>> 15), multiplier);
  return folded ^ (folded >>> 13);
}

function hashWords(type: number, first: number, second: number): void {
  last.high = mix(mix(SEED.high, first, HIGH) + type, second, HIGH);
  last.low = mix(mix(SEED.low, second, LOW) + type, first, LOW);
}

function hashText(type: number, text: string): void {
  const { length } = text;
  let high = mix(SEED.high, 8 * length + type, HIGH);
  let low = mix(SEED.low, 8 * length + type, LOW);
  for (let at = 0; at < length; at += 2) {
    const word = text.charCodeAt(at) | (at + 1 < length ? text.charCodeAt(at + 1) << 16 : 0);
    high = mix(high, word, HIGH);
    low = mix(low, word, LOW);
  }
  last.high = high;
  last.low = low;
}

/** Computes only the low half of `hashText`, beginning with `start`. */
function halfOfText(start: number, text: string): number {
  const { length } = text;
  let low = start;
  for (let at = 0; at < length; at += 2)
    low = mix(low, text.charCodeAt(at) | (at + 1 < length ? text.charCodeAt(at + 1) << 16 : 0), LOW);
  return low;
}

/** Has the result of `hashText` for the string with these characters. */
function hashAscii({ bytes, start, length }: AsciiText): void {
  let high = mix(SEED.high, 8 * length + TYPE.string, HIGH);
  let low = mix(SEED.low, 8 * length + TYPE.string, LOW);
  for (let at = 0; at < length; at += 2) {
    const word = bytes[start + at]! | (at + 1 < length ? bytes[start + at + 1]! << 16 : 0);
    high = mix(high, word, HIGH);
    low = mix(low, word, LOW);
  }
  last.high = high;
  last.low = low;
}

function hashBytes(seed: number, bytes: Uint8Array): void {
  const { length } = bytes;
  hashWords(TYPE.bytes, seed, length);
  let { high, low } = last;
  for (let at = 0; at < length; ) {
    let word = bytes[at++]!;
    if (at + 3 <= length) word |= (bytes[at++]! << 8) | (bytes[at++]! << 16) | (bytes[at++]! << 24);
    high = mix(high, word, HIGH);
    low = mix(low, word, LOW);
  }
  last.high = high;
  last.low = low;
}

function hashValue(value: Hashable): void {
  if (typeof value === 'string') hashText(TYPE.string, value);
  else if (typeof value === 'object' && value !== null) {
    if (value instanceof AsciiText) hashAscii(value);
    else hashWords(TYPE.object, value.high, value.low);
  } else if (typeof value === 'number' && !Number.isNaN(value)) {
    FLOAT.setFloat64(0, value);
    hashWords(TYPE.number, FLOAT.getInt32(0), FLOAT.getInt32(4));
  } else if (typeof value === 'bigint') hashText(TYPE.bigint, value.toString(16));
  else hashText(TYPE.other, String(value));
}

/** Returns the 32-bit hash of a key. */
export function hashOfKey(key: Primitive): number {
  if (typeof key === 'string') return halfOfText(mix(SEED.low, 8 * key.length + TYPE.string, LOW), key);
  hashValue(key);
  return last.low;
}

/**
 * Returns a 32-bit hash of a key that nobody can predict without `secret`. Keys that a Map treats as equal have the
 * same hash. Unlike the other functions here, this one is no part of the stored format.
 */
export function secretHashOf(key: Primitive, secret: number): number {
  if (typeof key === 'number' && !Number.isNaN(key)) {
    FLOAT.setFloat64(0, key === 0 ? 0 : key);
    return mix(mix(secret, FLOAT.getInt32(0), HIGH), FLOAT.getInt32(4), LOW);
  }
  const text = typeof key === 'string' ? key : typeof key === 'bigint' ? key.toString(16) : String(key);
  return halfOfText(mix(secret, text.length, HIGH), text);
}

/** Mixes the hash in `last` with `word`. Adds the result to `sum` if `sign` is 1, and subtracts it if `sign` is -1. */
function addLast(sum: Hashed, sign: 1 | -1, word: number): void {
  const high = mix(mix(last.high, word, HIGH), last.low, HIGH);
  const low = mix(mix(last.low + word, 0, LOW), word, LOW);
  sum.high = (sum.high + Math.imul(sign, high)) | 0;
  sum.low = (sum.low + Math.imul(sign, low)) | 0;
}

/** Adds the term for a key and its value to `sum`, or subtracts the term if `sign` is -1. */
export function addValue(sum: Hashed, sign: 1 | -1, keyHash: number, value: Hashable): void {
  hashValue(value);
  addLast(sum, sign, keyHash);
}

/**
 * Adds the term for two neighbouring keys to `sum`, or subtracts the term if `sign` is -1. These terms make the hash
 * depend on the order of the keys.
 */
export function addOrder(sum: Hashed, sign: 1 | -1, earlierHash: number, laterHash: number): void {
  hashWords(0, earlierHash, laterHash);
  addLast(sum, sign, 0);
}

export function addBytes(sum: Hashed, keyHash: number, bytes: Uint8Array): void {
  hashBytes(0, bytes);
  addLast(sum, 1, keyHash);
}

/** Extends the 32-bit running checksum `before` with `bytes`. */
export function chained(before: number, bytes: Uint8Array): number {
  hashBytes(before | 0, bytes);
  return last.low >>> 0;
}

/**
 * Each half of an array's hash is a polynomial: the sum of hash(item) * base ** index, modulo PRIME. The base is
 * HIGH_BASE for one half, and LOW_BASE for the other. In this form, moving all items by one place, as `shift` does,
 * takes only one multiplication per half.
 *
 * PRIME is small enough for products to be exact in a double. Both bases are primitive roots of PRIME, so their powers
 * repeat only after PRIME - 1 indexes.
 */
const PRIME = 2 ** 26 - 5;
const HIGH_BASE = 31_415_926;
const LOW_BASE = 27_182_818;

const reduced = (value: number) => (value - Math.floor(value / PRIME) * PRIME) | 0;

function timesPower(factor: number, base: number, exponent: number): number {
  let product = factor;
  for (let rest = exponent, square = base; rest > 0; rest >>>= 1, square = reduced(square * square)) {
    if (rest & 1) product = reduced(product * square);
  }
  return product;
}

// The inverses of the bases modulo PRIME (Fermat's little theorem). To divide by a base, multiply by its inverse.
const HIGH_INVERSE = timesPower(1, HIGH_BASE, PRIME - 2);
const LOW_INVERSE = timesPower(1, LOW_BASE, PRIME - 2);

/** Multiplies by powers of one base. A table holds the power for each value of each of an exponent's three bytes. */
class Powers {
  readonly #table = new Int32Array(3 * 256);

  constructor(base: number) {
    for (let byte = 0; byte < 3; byte++) {
      const step = timesPower(1, base, 256 ** byte);
      for (let value = 0, power = 1; value < 256; value++, power = reduced(power * step))
        this.#table[256 * byte + value] = power;
    }
  }

  /** Returns factor * base ** exponent, modulo PRIME. The exponent must be below 2 ** 24, as each index is. */
  times(factor: number, exponent: number): number {
    const table = this.#table;
    const product = reduced(factor * table[exponent & 255]!);
    if (exponent < 256) return product;
    return reduced(product * reduced(table[256 + ((exponent >> 8) & 255)]! * table[512 + (exponent >> 16)]!));
  }
}

const HIGH_POWERS = new Powers(HIGH_BASE);
const LOW_POWERS = new Powers(LOW_BASE);

/** Adds the term for the item at `index` to the hash of an array, or subtracts the term if `sign` is -1. */
export function addItem(sum: Hashed, sign: 1 | -1, index: number, item: Hashable): void {
  hashValue(item);
  sum.high = reduced(sum.high + sign * HIGH_POWERS.times(reduced(last.high), index));
  sum.low = reduced(sum.low + sign * LOW_POWERS.times(reduced(last.low), index));
}

/** Adds the terms for a run of items that begins at `index`. `items` is the hash of an array of only those items. */
export function addItems(sum: Hashed, index: number, items: Hashed): void {
  sum.high = reduced(sum.high + HIGH_POWERS.times(items.high, index));
  sum.low = reduced(sum.low + LOW_POWERS.times(items.low, index));
}

/**
 * Updates an array's hash for a `shift`, which lowers the index of every item by one. The caller must already have
 * subtracted the term of the removed first item.
 */
export function shiftItems(sum: Hashed): void {
  sum.high = reduced(sum.high * HIGH_INVERSE);
  sum.low = reduced(sum.low * LOW_INVERSE);
}

/** The hash of one value, as 16 hexadecimal digits. */
export function digestOf(value: Hashable): string {
  const sum = { high: 0, low: 0 };
  addValue(sum, 1, 0, value);
  return [sum.high, sum.low].map((half) => (half >>> 0).toString(16).padStart(8, '0')).join('');
}
