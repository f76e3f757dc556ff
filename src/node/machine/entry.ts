/** What a state machine learns about the entry that it applies. */
import type { DataBlobRange } from '../../core/types.ts';
import type { BuiltInEntryContext } from './built-in-contract.ts';

const TWO_32 = 2 ** 32;

/** The `EntryContext` that a worker gives to `apply` for this index, term and timestamp, with the same random numbers. */
export class Entry implements BuiltInEntryContext {
  /** The entry's position in the log. */
  readonly index: number;
  /** The term of the leader that appended it. */
  readonly term: number;
  readonly timestampMillis: number;
  readonly body: BuiltInEntryContext['body'];
  #state: number | null = null;
  #stream = 0;

  constructor(index: number, term: number, timestampMillis: number, outOfLineValue?: DataBlobRange) {
    // Stored bundles read `body` and `pack` by these names; see built-in-contract.ts.
    this.body = outOfLineValue && {
      pack: outOfLineValue.dataBlob,
      offset: outOfLineValue.offset,
      length: outOfLineValue.length,
    };
    this.index = index;
    this.term = term;
    this.timestampMillis = timestampMillis;
  }

  /** 32 bits that decide the next random numbers. Set it to what it was, to draw the same ones again. */
  get seed(): number {
    this.#state ??=
      mixed(mixed(mixed(this.index) ^ (this.index / TWO_32)) ^ this.timestampMillis ^ this.term) ^ mixed(this.#stream);
    return this.#state >>> 0;
  }

  set seed(seed: number) {
    this.#state = seed | 0;
  }

  /** A generator of the kind SplitMix32, seeded by what all workers know of the entry. */
  random(): number {
    this.#state = (this.seed + 0x9e3779b9) | 0;
    return (mixed(this.#state) >>> 0) / TWO_32;
  }

  /** Goes on with other numbers, which do not depend on how many were drawn so far. */
  reseed(): void {
    this.#stream++;
    this.#state = null;
  }
}

/** Spreads each bit of a number over 32 bits. */
function mixed(value: number): number {
  let bits = value | 0;
  bits = Math.imul(bits ^ (bits >>> 16), 0x21f0aaad);
  bits = Math.imul(bits ^ (bits >>> 15), 0x735a2d97);
  return bits ^ (bits >>> 15);
}
