/** A hash table from pairs of integers to integers. The search needs more entries than a Map can hold. */
const WIDTH = 4; // first, second, value and padding, so that no entry straddles a cache line

export class Pairs {
  #count = 0;
  #capacity = 1 << 12;
  #entries = new Int32Array(WIDTH * this.#capacity).fill(-1);

  /** Returns -1 if the pair is absent. */
  get(first: number, second: number): number {
    const entries = this.#entries;
    const mask = this.#capacity - 1;
    for (let place = hash(first, second) & mask; ; place = (place + 1) & mask) {
      const key = entries[WIDTH * place] as number;
      if (key === -1) return -1;
      if (key === first && entries[WIDTH * place + 1] === second) return entries[WIDTH * place + 2] as number;
    }
  }

  /** The pair must be absent. */
  put(first: number, second: number, value: number): void {
    if (2 * ++this.#count > this.#capacity) this.#grow();
    this.#enter(first, second, value);
  }

  #enter(first: number, second: number, value: number): void {
    const mask = this.#capacity - 1;
    let place = hash(first, second) & mask;
    while (this.#entries[WIDTH * place] !== -1) place = (place + 1) & mask;
    this.#entries[WIDTH * place] = first;
    this.#entries[WIDTH * place + 1] = second;
    this.#entries[WIDTH * place + 2] = value;
  }

  #grow(): void {
    const entries = this.#entries;
    this.#capacity *= 2;
    this.#entries = new Int32Array(WIDTH * this.#capacity).fill(-1);
    for (let at = 0; at < entries.length; at += WIDTH) {
      const first = entries[at] as number;
      if (first !== -1) this.#enter(first, entries[at + 1] as number, entries[at + 2] as number);
    }
  }
}

function hash(first: number, second: number): number {
  let mixed = Math.imul(first, 0x9e3779b1) ^ Math.imul(second, 0x85ebca6b);
  mixed = Math.imul(mixed ^ (mixed >>> 15), 0xc2b2ae35);
  return (mixed ^ (mixed >>> 13)) >>> 0;
}
