/**
 * A seeded random number generator for tests and stress runs. A seed gives the same numbers on every machine. Do not
 * use it in servers. A test that uses it should print its seed when it fails.
 */

/** sfc32 (Chris Doty-Humphrey's Small Fast Counter), seeded from one integer. */
export class Random {
  #a: number;
  #b: number;
  #c: number;
  #counter = 1;

  constructor(seed: number) {
    this.#a = seed >>> 0;
    this.#b = Math.floor(seed / 2 ** 32) >>> 0;
    this.#c = 0x9e3779b9;
    for (let round = 0; round < 15; round++) this.next();
  }

  /** Uniform in [0, 1). */
  next(): number {
    const sum = (this.#a + this.#b + this.#counter) | 0;
    this.#counter = (this.#counter + 1) | 0;
    this.#a = this.#b ^ (this.#b >>> 9);
    this.#b = (this.#c + (this.#c << 3)) | 0;
    this.#c = ((this.#c << 21) | (this.#c >>> 11)) + sum;
    return (sum >>> 0) / 2 ** 32;
  }

  /** Uniform integer in [from, to). */
  integer(from: number, to: number): number {
    return from + Math.floor(this.next() * (to - from));
  }

  chance(probability: number): boolean {
    return this.next() < probability;
  }

  pick<Item>(items: readonly Item[]): Item {
    if (items.length === 0) throw new Error('nothing to pick from');
    return items[this.integer(0, items.length)] as Item;
  }

  /** Returns the items in a random order. */
  shuffled<Item>(items: readonly Item[]): Item[] {
    const rest = [...items];
    return items.flatMap(() => rest.splice(this.integer(0, rest.length), 1));
  }

  /** Returns a random subset of `items`, in which each item is included with the given probability. */
  subset<Item>(items: readonly Item[], probability: number): Item[] {
    return items.filter(() => this.chance(probability));
  }

  /** Returns a value between `low` and `high` that is usually near `low`, as network delays are. */
  skewed(low: number, high: number): number {
    return low + (high - low) * this.next() ** 4;
  }

  /** 128 bits as 32 hex digits. */
  hex128(): string {
    const words = Array.from({ length: 4 }, () => this.integer(0, 2 ** 32));
    return words.map((word) => word.toString(16).padStart(8, '0')).join('');
  }

  /** Returns a new generator, seeded from this one. Drawing from either does not affect the other's numbers. */
  fork(): Random {
    return new Random(this.integer(0, 2 ** 32) + this.integer(0, 2 ** 20) * 2 ** 32);
  }
}
