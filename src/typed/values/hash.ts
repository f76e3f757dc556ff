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
  for (let at = 0; at < text.length; at++) mix(text.charCodeAt(at));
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

/** What a term of a sum says: a key has a value; a key follows another; the container or leaf is of a kind. */
export const TERM = { holds: 1, follows: 2, is: 3, bytes: 4 } as const;

/** Adds the hash of a pair to `sum`, or takes it away again. */
export function addTerm(sum: Hashed, sign: 1 | -1, term: number, left: Primitive, right: Primitive | Hashed): void {
  start(term);
  mixValue(left);
  mixValue(right);
  finish(sum, sign);
}

export function addBytes(sum: Hashed, bytes: Uint8Array): void {
  start(TERM.bytes);
  mix(bytes.length);
  for (let at = 0; at < bytes.length; at += 4) {
    mix(bytes[at]! | ((bytes[at + 1] ?? 0) << 8) | ((bytes[at + 2] ?? 0) << 16) | ((bytes[at + 3] ?? 0) << 24));
  }
  finish(sum, 1);
}

/** The hash of one value, as 16 hexadecimal digits. */
export function digestOf(value: Primitive | Hashed): string {
  const sum = { high: 0, low: 0 };
  addTerm(sum, 1, TERM.holds, undefined, value);
  return [sum.high, sum.low].map((half) => (half >>> 0).toString(16).padStart(8, '0')).join('');
}
