/**
 * The 64-bit hash behind a store's digest. It finds accidents, not attacks. It is part of the format, since workers
 * compare digests. The halves live in module variables, so that hashing allocates nothing.
 */

import type { Primitive } from './kinds.ts';

/** What a container or leaf stands for: two 32-bit halves. */
export interface Hashed {
  high: number;
  low: number;
}

let high = 0;
let low = 0;
const FLOAT = new DataView(new ArrayBuffer(8));

function mix(word: number): void {
  high = Math.imul(high ^ word, 0x85ebca6b);
  high ^= high >>> 15;
  low = Math.imul((low + high) | 0, 0xc2b2ae35);
  low ^= low >>> 13;
  high = (high + low) | 0;
}

function mixText(type: number, text: string): void {
  mix(type);
  mix(text.length);
  // This is `mix` for each character, with the halves in registers.
  let upper = high | 0;
  let lower = low | 0;
  for (let at = 0; at < text.length; at++) {
    upper = Math.imul(upper ^ text.charCodeAt(at), 0x85ebca6b);
    upper ^= upper >>> 15;
    lower = Math.imul((lower + upper) | 0, 0xc2b2ae35);
    lower ^= lower >>> 13;
    upper = (upper + lower) | 0;
  }
  high = upper;
  low = lower;
}

function mixValue(value: Primitive | Hashed): void {
  if (typeof value === 'string') mixText(1, value);
  else if (typeof value === 'bigint') mixText(2, value.toString(16));
  else if (typeof value === 'number' && !Number.isNaN(value)) {
    FLOAT.setFloat64(0, value);
    mix(3);
    mix(FLOAT.getInt32(0));
    mix(FLOAT.getInt32(4));
  } else if (typeof value === 'object' && value !== null) {
    mix(4);
    mix(value.high);
    mix(value.low);
  } else mixText(5, String(value));
}

function start(domain: number): void {
  high = 0x243f6a88;
  low = 0x13198a2e;
  mix(domain);
}

function finish(sum: Hashed, sign: 1 | -1): void {
  mix(0);
  mix(0);
  sum.high = (sum.high + sign * high) | 0;
  sum.low = (sum.low + sign * low) | 0;
}

/** What a term of a sum says: a key has a value; a key follows another; a table or leaf is of a kind; bytes; an item. */
export const TERM = { holds: 1, follows: 2, is: 3, bytes: 4, item: 5 } as const;

/** Adds the hash of a pair to `sum`, or takes it away again. */
export function addTerm(sum: Hashed, sign: 1 | -1, term: number, left: Primitive, right: Primitive | Hashed): void {
  start(term);
  mixValue(left);
  mixValue(right);
  finish(sum, sign);
}

export function addBytes(sum: Hashed, bytes: Uint8Array): void {
  start(TERM.bytes);
  mixBytes(bytes);
  finish(sum, 1);
}

/** A 32-bit checksum of all that `before` stands for, followed by `bytes`. */
export function chained(before: number, bytes: Uint8Array): number {
  start(before);
  mixBytes(bytes);
  return low >>> 0;
}

function mixBytes(bytes: Uint8Array): void {
  mix(bytes.length);
  for (let at = 0; at < bytes.length; at += 4) {
    mix(bytes[at]! | ((bytes[at + 1] ?? 0) << 8) | ((bytes[at + 2] ?? 0) << 16) | ((bytes[at + 3] ?? 0) << 24));
  }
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
  start(TERM.item);
  mixValue(item);
  mix(0);
  mix(0);
  sum.high = reduced(sum.high + sign * timesPower(reduced(high), HIGH_BASE, index));
  sum.low = reduced(sum.low + sign * timesPower(reduced(low), LOW_BASE, index));
}

/** Moves all items of an array's hash one place to the front. The first must have been taken away. */
export function shiftItems(sum: Hashed): void {
  sum.high = reduced(sum.high * HIGH_INVERSE);
  sum.low = reduced(sum.low * LOW_INVERSE);
}

/** The hash of one value, as 16 hexadecimal digits. */
export function digestOf(value: Primitive | Hashed): string {
  const sum = { high: 0, low: 0 };
  addTerm(sum, 1, TERM.holds, undefined, value);
  return [sum.high, sum.low].map((half) => (half >>> 0).toString(16).padStart(8, '0')).join('');
}
