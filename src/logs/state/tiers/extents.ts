/** Where the packed records of one log lie, oldest first. Kept as plain numbers: objects would take thrice the memory. */
import type { Extent } from '../../format/tiers.ts';
import type { Ledger } from './ledger.ts';

const FIELD = { pack: 0, offset: 1, firstIndex: 2, count: 3, bytes: 4, oldestMillis: 5 } as const;
const FIELDS = 6;
const NONE: number[] = [];
/** A shorter list is copied for each change, because an array that grows in place reserves half as much again. */
const LONG = 64;

export class Extents {
  readonly #ledger: Ledger;
  #numbers = NONE;
  #byteLength = 0;

  constructor(ledger: Ledger) {
    this.#ledger = ledger;
  }

  get length(): number {
    return this.#numbers.length / FIELDS;
  }

  get byteLength(): number {
    return this.#byteLength;
  }

  at(position: number): Extent {
    const numbers = this.#numbers;
    const start = position * FIELDS;
    return {
      pack: numbers[start + FIELD.pack] as number,
      offset: numbers[start + FIELD.offset] as number,
      firstIndex: numbers[start + FIELD.firstIndex] as number,
      count: numbers[start + FIELD.count] as number,
      bytes: numbers[start + FIELD.bytes] as number,
      oldestMillis: numbers[start + FIELD.oldestMillis] as number,
    };
  }

  bytesAt(position: number): number {
    return this.#numbers[position * FIELDS + FIELD.bytes] as number;
  }

  slice(start = 0, end = this.length): Extent[] {
    const extents: Extent[] = [];
    for (let position = start; position < Math.min(end, this.length); position++) extents.push(this.at(position));
    return extents;
  }

  /** Counts the extents in which a field that never decreases is below `bound`. */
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

  /** Puts `extents` in the place of those from `start` to before `end`. */
  replace(start: number, end: number, extents: readonly Extent[]): void {
    if (start === end && extents.length === 0) return;
    const added: number[] = [];
    for (const { pack, offset, firstIndex, count, bytes, oldestMillis } of extents) {
      added.push(pack, offset, firstIndex, count, bytes, oldestMillis);
      this.#use(pack, bytes);
    }
    for (const { pack, bytes } of this.slice(start, end)) this.#use(pack, -bytes);
    if (this.length > LONG) this.#numbers.splice(start * FIELDS, (end - start) * FIELDS, ...added);
    else this.#numbers = this.#numbers.slice(0, start * FIELDS).concat(added, this.#numbers.slice(end * FIELDS));
  }

  #use(pack: number, bytes: number): void {
    this.#ledger.use(pack, bytes);
    this.#byteLength += bytes;
  }
}
