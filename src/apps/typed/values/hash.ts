/**
 * The hash behind a store's digest: 64 bits of a value, and 32 of a key. It finds accidents, not attacks. It is part of the
 * format, since workers compare digests. Each half has its own multiplier, so a processor computes both at once.
 */

import type { Primitive } from './kinds.ts';

/** What a container or leaf stands for: two 32-bit halves. */
export interface Hashed {
  high: number;
  low: number;
}

const HIGH = 0x85eb_ca6b | 0;
const LOW = 0xc2b2_ae35 | 0;
const SEED = { high: 0x243f_6a88, low: 0x1319_8a2e } as const;
const TYPE = { string: 1, bigint: 2, number: 3, object: 4, other: 5, bytes: 6 } as const;
const FLOAT = new DataView(new ArrayBuffer(8));

/** The hash that was made last, so that hashing allocates nothing. */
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

function hashValue(value: Primitive | Hashed): void {
  if (typeof value === 'string') hashText(TYPE.string, value);
  else if (typeof value === 'object' && value !== null) hashWords(TYPE.object, value.high, value.low);
  else if (typeof value === 'number' && !Number.isNaN(value)) {
    FLOAT.setFloat64(0, value);
    hashWords(TYPE.number, FLOAT.getInt32(0), FLOAT.getInt32(4));
  } else if (typeof value === 'bigint') hashText(TYPE.bigint, value.toString(16));
  else hashText(TYPE.other, String(value));
}

/** A key is in several terms, and in new ones at each change of its value. So its entry keeps this. */
export function hashOfKey(key: Primitive): number {
  hashValue(key);
  return last.low;
}

function addLast(sum: Hashed, sign: 1 | -1, word: number): void {
  const high = mix(mix(last.high, word, HIGH), last.low, HIGH);
  const low = mix(mix(last.low + word, 0, LOW), word, LOW);
  sum.high = (sum.high + Math.imul(sign, high)) | 0;
  sum.low = (sum.low + Math.imul(sign, low)) | 0;
}

/** Adds to `sum` the term which says that a key has a value, or takes it away again. */
export function addValue(sum: Hashed, sign: 1 | -1, keyHash: number, value: Primitive | Hashed): void {
  hashValue(value);
  addLast(sum, sign, keyHash);
}

/** The same for the term which says that a key follows another. */
export function addOrder(sum: Hashed, sign: 1 | -1, earlierHash: number, laterHash: number): void {
  hashWords(0, earlierHash, laterHash);
  addLast(sum, sign, 0);
}

export function addBytes(sum: Hashed, keyHash: number, bytes: Uint8Array): void {
  hashBytes(0, bytes);
  addLast(sum, 1, keyHash);
}

/** A 32-bit checksum of all that `before` stands for, followed by `bytes`. */
export function chained(before: number, bytes: Uint8Array): number {
  hashBytes(before | 0, bytes);
  return last.low >>> 0;
}

/**
 * An array's hash is two polynomials in its items, so that moving all of them by one place is one multiplication. The
 * prime is small enough for products to be exact, and both bases are primitive roots of it.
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

const HIGH_INVERSE = timesPower(1, HIGH_BASE, PRIME - 2);
const LOW_INVERSE = timesPower(1, LOW_BASE, PRIME - 2);

/** Adds the item at `index` to the hash of an array, or takes it away again. */
export function addItem(sum: Hashed, sign: 1 | -1, index: number, item: Primitive | Hashed): void {
  hashValue(item);
  sum.high = reduced(sum.high + sign * timesPower(reduced(last.high), HIGH_BASE, index));
  sum.low = reduced(sum.low + sign * timesPower(reduced(last.low), LOW_BASE, index));
}

/** Moves all items of an array's hash one place to the front. The first must have been taken away. */
export function shiftItems(sum: Hashed): void {
  sum.high = reduced(sum.high * HIGH_INVERSE);
  sum.low = reduced(sum.low * LOW_INVERSE);
}

/** The hash of one value, as 16 hexadecimal digits. */
export function digestOf(value: Primitive | Hashed): string {
  const sum = { high: 0, low: 0 };
  addValue(sum, 1, 0, value);
  return [sum.high, sum.low].map((half) => (half >>> 0).toString(16).padStart(8, '0')).join('');
}
