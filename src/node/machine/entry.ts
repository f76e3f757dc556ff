/** The context that a state machine's `apply` gets with each command: index, term, time and random numbers. */
import type { ValuePlace } from '../../wire/batch/entries.ts';
import type { BuiltInEntryContext } from './built-in-contract.ts';

const TWO_32 = 2 ** 32;

/** Implements `EntryContext`. The same index, term and timestamp give the same random numbers on every worker. */
export class Entry implements BuiltInEntryContext {
  /** The entry's position in the log. */
  readonly index: number;
  /** The term of the leader that appended the entry. */
  readonly term: number;
  readonly timestampMillis: number;
  readonly body: BuiltInEntryContext['body'];
  /** The state of the random generator. Null until it is first needed. */
  #state: number | null = null;
  /** The number of calls of `reseed`. */
  #stream = 0;
  readonly #isReported: boolean;

  constructor(index: number, term: number, timestampMillis: number, outOfLineValue?: ValuePlace, isReported = false) {
    this.#isReported = isReported;
    // `body` means an out-of-line value, and `pack` means a data blob. These old names must stay, because the bundles
    // that are stored in logs and archives use them (see built-in-contract.ts).
    this.body = outOfLineValue && {
      pack: outOfLineValue.dataBlob,
      offset: outOfLineValue.offset,
      length: outOfLineValue.length,
      ...(outOfLineValue.isTimed === true && { isTimed: true }),
    };
    this.index = index;
    this.term = term;
    this.timestampMillis = timestampMillis;
  }

  get isReported(): boolean {
    return this.#isReported;
  }

  /** The 32-bit state of the random generator. Assigning an earlier value repeats the numbers that followed it. */
  get seed(): number {
    this.#state ??=
      mixed(mixed(mixed(this.index) ^ (this.index / TWO_32)) ^ this.timestampMillis ^ this.term) ^ mixed(this.#stream);
    return this.#state >>> 0;
  }

  set seed(seed: number) {
    this.#state = seed | 0;
  }

  /** Returns the next number in [0, 1). The generator is SplitMix32, seeded with index, term and timestamp. */
  random(): number {
    this.#state = (this.seed + 0x9e3779b9) | 0;
    return (mixed(this.#state) >>> 0) / TWO_32;
  }

  /** Switches to a new sequence of random numbers, which does not depend on how many numbers were drawn so far. */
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
