/**
 * The list of one named log's extents, oldest first. An extent locates consecutive records in a data blob.
 *
 * With many logs, these lists are most of the state machine's memory. So a list is a flat array of numbers, six for
 * each extent, and not an array of objects. A short list is further encoded as a string, which takes a third of the
 * array's memory. Every change is also reported to the `Ledger`, which counts the bytes in use in each data blob.
 */

import { type Extent, IN_MEMORY } from '../../format/tiers.ts';
import { hashOfExtent } from '../snapshot/rows.ts';
import type { Ledger } from './ledger.ts';

const FIELD = { dataBlob: 0, offset: 1, firstIndex: 2, count: 3, bytes: 4, oldestMillis: 5 } as const;
const FIELDS = 6;
/** A list of up to this many extents is stored as a string. */
const MAX_ENCODED = 32;
/** Maximum number of values spread into one call of `splice`. Spreading a whole long list would overflow the stack. */
const MAX_ARGUMENTS = 1024;
const NONE: readonly number[] = [];

/**
 * A cache of the most recently decoded list. One list is enough, because the state machine works on one log at a time.
 */
let decoded = { text: '', numbers: [] as readonly number[] };

export class Extents {
  readonly #ledger: Ledger;
  #stored: string | number[] = '';
  #length = 0;
  #byteLength = 0;
  #checksum = 0;
  /**
   * An extent whose `dataBlob` is IN_MEMORY has not been flushed yet. This map holds the records of such extents, by
   * the extent's first index. Null if there is no such extent.
   */
  #held: Map<number, Uint8Array> | null = null;

  constructor(ledger: Ledger) {
    this.#ledger = ledger;
  }

  get #numbers(): readonly number[] {
    const stored = this.#stored;
    if (typeof stored !== 'string') return stored;
    if (stored !== decoded.text) decoded = { text: stored, numbers: decodeNumbers(stored) };
    return decoded.numbers;
  }

  get length(): number {
    return this.#length;
  }

  get byteLength(): number {
    return this.#byteLength;
  }

  /** The running checksum of all extents, against which a snapshot is checked. */
  get checksum(): number {
    return this.#checksum;
  }

  at(position: number): Extent {
    return extentIn(this.#numbers, position * FIELDS, this.#held);
  }

  /** The last extent, or null if there is none. Does not decode the other extents. */
  get last(): Extent | null {
    const stored = this.#stored;
    if (this.#length === 0) return null;
    if (typeof stored !== 'string') return this.at(this.#length - 1);
    return extentIn(decodeNumbers(stored, startOfLast(stored)), 0, this.#held);
  }

  /** Lengthens the last extent, which the caller passes, by `count` records that follow it in its data blob. */
  grow(last: Extent, addedCount: number, addedBytes: number): void {
    const { dataBlob, offset, firstIndex, oldestMillis } = last;
    const count = last.count + addedCount;
    const bytes = last.bytes + addedBytes;
    this.#use({ dataBlob, offset, firstIndex, count, bytes, oldestMillis }, 1);
    this.#use(last, -1);
    const stored = this.#stored;
    if (typeof stored === 'string') {
      const grown = encodeNumbers([dataBlob, offset, firstIndex, count, bytes, oldestMillis]);
      this.#stored = [stored.slice(0, startOfLast(stored)), grown].join('');
    } else {
      stored[stored.length - FIELDS + FIELD.count] = count;
      stored[stored.length - FIELDS + FIELD.bytes] = bytes;
    }
  }

  /** Returns the extents as they are now. Later changes of the list do not affect the result. */
  copy(): Iterable<Extent> {
    return extentsIn(this.#stored.slice(), this.#held && new Map(this.#held));
  }

  /** The first index of each extent that is in memory, in order. */
  get inMemory(): Iterable<number> {
    return this.#held?.keys() ?? NONE;
  }

  dataBlobAt(position: number): number {
    return this.#numbers[position * FIELDS + FIELD.dataBlob] as number;
  }

  bytesAt(position: number): number {
    return this.#numbers[position * FIELDS + FIELD.bytes] as number;
  }

  slice(start = 0, end = this.length): Extent[] {
    const extents: Extent[] = [];
    for (let position = start; position < Math.min(end, this.length); position++) extents.push(this.at(position));
    return extents;
  }

  /**
   * Counts the extents whose `field` is below `bound`. Uses a binary search, because neither field decreases along the
   * list.
   */
  countBelow(field: 'firstIndex' | 'oldestMillis', bound: number): number {
    let low = 0;
    let high = this.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#numbers[middle * FIELDS + FIELD[field]] as number) < bound) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Appends an extent that lies in a data blob. */
  push(extent: Extent): void {
    const { dataBlob, offset, firstIndex, count, bytes, oldestMillis } = extent;
    const added = [dataBlob, offset, firstIndex, count, bytes, oldestMillis];
    this.#use(extent, 1);
    if (typeof this.#stored !== 'string') this.#stored.push(...added);
    else if (this.#length >= MAX_ENCODED) this.#stored = [...this.#numbers, ...added];
    else this.#stored = [this.#stored, encodeNumbers(added)].join(''); // With `+`, V8 would keep both parts in memory.
    this.#length++;
  }

  /** Replaces the extents at the positions from `start` up to, but not including, `end` with `extents`. */
  replace(start: number, end: number, extents: readonly Extent[]): void {
    if (start === end && extents.length === 0) return;
    const added: number[] = [];
    for (const extent of extents) {
      const { dataBlob, offset, firstIndex, count, bytes, oldestMillis } = extent;
      added.push(dataBlob, offset, firstIndex, count, bytes, oldestMillis);
      this.#use(extent, 1);
    }
    for (const extent of this.slice(start, end)) {
      this.#use(extent, -1);
      if (this.#held?.delete(extent.firstIndex) === true && this.#held.size === 0) this.#held = null;
    }
    for (const { firstIndex, records } of extents)
      if (records !== undefined) this.#held = (this.#held ?? new Map()).set(firstIndex, new Uint8Array(records));
    const numbers = typeof this.#stored === 'string' ? this.#numbers.slice() : this.#stored;
    // Splice in place, because copying a long list would be slow: one new data blob may cause thousands of these calls.
    numbers.splice(start * FIELDS, (end - start) * FIELDS, ...added.slice(0, MAX_ARGUMENTS));
    for (let at = MAX_ARGUMENTS; at < added.length; at += MAX_ARGUMENTS)
      numbers.splice(start * FIELDS + at, 0, ...added.slice(at, at + MAX_ARGUMENTS));
    this.#length = numbers.length / FIELDS;
    this.#stored = numbers.length > MAX_ENCODED * FIELDS ? numbers : encodeNumbers(numbers);
  }

  /** Updates the totals for an extent that was added, or removed if `sign` is -1. */
  #use(extent: Extent, sign: 1 | -1): void {
    const bytes = sign * extent.bytes;
    this.#checksum = (this.#checksum + sign * hashOfExtent(extent)) | 0;
    this.#ledger.use(extent.dataBlob, bytes);
    this.#ledger.extents += Math.sign(bytes);
    this.#byteLength += bytes;
  }
}

type Held = ReadonlyMap<number, Uint8Array> | null;

function extentIn(numbers: readonly number[], start: number, held: Held): Extent {
  const extent = {
    dataBlob: numbers[start + FIELD.dataBlob] as number,
    offset: numbers[start + FIELD.offset] as number,
    firstIndex: numbers[start + FIELD.firstIndex] as number,
    count: numbers[start + FIELD.count] as number,
    bytes: numbers[start + FIELD.bytes] as number,
    oldestMillis: numbers[start + FIELD.oldestMillis] as number,
  };
  return extent.dataBlob === IN_MEMORY ? { records: held!.get(extent.firstIndex)!, ...extent } : extent;
}

function* extentsIn(stored: string | readonly number[], held: Held): Generator<Extent, void> {
  const numbers = typeof stored === 'string' ? decodeNumbers(stored) : stored;
  for (let start = 0; start < numbers.length; start += FIELDS) yield extentIn(numbers, start, held);
}

const BASE = 128;

/**
 * Encodes integers as varints, seven bits to a character. In V8, a string is the most compact way to hold a few bytes.
 */
function encodeNumbers(numbers: readonly number[]): string {
  const codes: number[] = [];
  for (let number of numbers) {
    for (; number >= BASE; number = Math.floor(number / BASE)) codes.push(BASE + (number % BASE));
    codes.push(number);
  }
  return String.fromCharCode(...codes);
}

/**
 * Scans back over the last FIELDS numbers of an encoded list, and returns where they begin. Only the last character of
 * a number has a code below BASE, and `ends` counts those characters.
 */
function startOfLast(text: string): number {
  let start = text.length;
  for (let ends = 0; start > 0 && (text.charCodeAt(start - 1) >= BASE || ends++ < FIELDS); ) start--;
  return start;
}

function decodeNumbers(text: string, start = 0): number[] {
  const numbers: number[] = [];
  for (let at = start, number = 0, scale = 1; at < text.length; at++) {
    const code = text.charCodeAt(at);
    number += (code % BASE) * scale;
    scale *= BASE;
    if (code >= BASE) continue;
    numbers.push(number);
    number = 0;
    scale = 1;
  }
  return numbers;
}
