/**
 * The two hashes that stand for a keyed call in the table of idempotency keys. The id stands for the key and its scope.
 * The fingerprint stands for the command and its input, and shows whether a key is reused for another call.
 *
 * Keys and inputs come from untrusted clients, and a collision would give a caller the result of another call. So both
 * hashes are SHA-256, of which the table keeps 128 bits. They are returned as Latin-1 text, because Node.js makes a
 * short string in half the time that it needs for a Buffer. They are replicated state, and must never change.
 */
import { hash } from 'node:crypto';
import type { Call } from '../format/calls.ts';
import { TAG } from '../values/format.ts';
import { writeUtf8 } from '../values/text.ts';
import { copyRange } from './pages.ts';

/** The length of the scope comes first, so that no two pairs of scope and key give the same text. */
export const idOf = (scope: string, key: string): string => hash('sha256', `${scope.length} ${scope}${key}`, 'binary');

const SCRATCH = Buffer.allocUnsafeSlow(8192);
const END_OF_OBJECT = 255;
/** Up to this many properties, an insertion sort is faster than `Array.prototype.sort`. */
const FEW_PROPERTIES = 12;

/** Hashes the name and the input of a call. The input must be a well-formed value, which `decodeValue` accepts. */
export function fingerprintOf({ name, input }: Call): string {
  const needed = 1 + name.length + 2 * input.length;
  const output = needed <= SCRATCH.length ? SCRATCH : Buffer.allocUnsafeSlow(needed);
  output[0] = name.length;
  const normalizer = new Normalizer(input, output, writeUtf8(name, output, 1));
  normalizer.value();
  return hash('sha256', new Uint8Array(output.buffer, 0, normalizer.end), 'binary');
}

/**
 * Copies an encoded value (docs/internals/value-format.md) into a normal form. Two processes may build the same input
 * in different ways, so the normal form ignores the order of properties, properties that are undefined, and whether an
 * object has a prototype. Working on the bytes is several times faster than decoding, sorting and encoding the value.
 *
 * An object becomes its tag, its properties sorted by their bytes, and END_OF_OBJECT. All else is copied unchanged. So
 * the normal form is never longer than the value. The output needs as much room again for sorting.
 */
class Normalizer {
  /** Where the next byte is written. */
  end: number;
  /** Where the next byte is read. The first byte of a value is the version of the format. */
  #at = 1;
  readonly #input: Uint8Array;
  readonly #output: Uint8Array;

  constructor(input: Uint8Array, output: Uint8Array, start: number) {
    this.#input = input;
    this.#output = output;
    this.end = start;
  }

  value(): void {
    const tag = this.#input[this.#at++]!;
    this.#output[this.end++] = tag === TAG.dictionary ? TAG.object : tag;
    if (tag <= TAG.true) return;
    if (tag === TAG.float || tag === TAG.date) this.#copy(8);
    else if (tag === TAG.object || tag === TAG.dictionary) this.#object();
    else {
      const count = this.#count();
      if (tag === TAG.array || tag === TAG.set || tag === TAG.map)
        for (let left = tag === TAG.map ? 2 * count : count; left > 0; left--) this.value();
      else if (tag !== TAG.count) this.#copy(count);
    }
  }

  #object(): void {
    const first = this.end;
    const count = this.#count();
    this.end = first;
    const properties: Range[] = [];
    let isSorted = true;
    for (let left = count; left > 0; left--) {
      const start = this.end;
      this.value();
      const isUndefined = this.#input[this.#at] === TAG.undefined;
      this.value();
      if (isUndefined) this.end = start;
      else {
        const property = { start, end: this.end };
        if (isSorted && properties.length > 0) isSorted = this.#compare(properties.at(-1)!, property) < 0;
        properties.push(property);
      }
    }
    if (!isSorted) this.#sort(properties, first);
    this.#output[this.end++] = END_OF_OBJECT;
  }

  /** Sorts the properties that were written from `first` on, by way of the free space behind them. */
  #sort(properties: Range[], first: number): void {
    const output = this.#output;
    if (properties.length > FEW_PROPERTIES) properties.sort((one, other) => this.#compare(one, other));
    else
      for (let sorted = 1; sorted < properties.length; sorted++) {
        const next = properties[sorted]!;
        let at = sorted;
        for (; at > 0 && this.#compare(properties[at - 1]!, next) > 0; at--) properties[at] = properties[at - 1]!;
        properties[at] = next;
      }
    let to = this.end;
    for (const { start, end } of properties) {
      copyRange(output, start, output, to, end - start);
      to += end - start;
    }
    output.copyWithin(first, this.end, to);
  }

  /**
   * Orders two properties by their bytes. Their names differ, and each name begins with its length. So the first
   * difference lies within the names, and the values never decide the order.
   */
  #compare(one: Range, other: Range): number {
    const output = this.#output;
    let at = 0;
    while (one.start + at < one.end && output[one.start + at] === output[other.start + at]) at++;
    return output[one.start + at]! - output[other.start + at]!;
  }

  /** Copies an unsigned LEB128, and returns its value. */
  #count(): number {
    let count = 0;
    for (let shift = 0; ; shift += 7) {
      const byte = this.#input[this.#at++]!;
      this.#output[this.end++] = byte;
      count |= (byte & 127) << shift;
      if (byte < 128) return count >>> 0;
    }
  }

  #copy(count: number): void {
    copyRange(this.#input, this.#at, this.#output, this.end, count);
    this.#at += count;
    this.end += count;
  }
}

interface Range {
  readonly start: number;
  readonly end: number;
}
