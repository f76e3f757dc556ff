/**
 * All keys in order of creation, each with a fixed number. A SCAN cursor is the number of the next key, so a scan finds
 * every key that exists during the whole scan. Deleted keys stay in the list for a while; `isLive` detects them.
 */
import type { SearchBudget } from './search-budget.ts';

const SLACK = 1024;

export class KeyOrder {
  readonly #isLive: (key: string, sequence: number) => boolean;
  #keys: string[] = [];
  #sequences: number[] = [];
  /** The number that the next key gets. */
  next = 1;

  constructor(isLive: (key: string, sequence: number) => boolean) {
    this.#isLive = isLive;
  }

  add(key: string, live: number): number {
    if (this.#keys.length > 2 * live + SLACK) this.#compact();
    const sequence = this.next++;
    this.#keys.push(key);
    this.#sequences.push(sequence);
    return sequence;
  }

  /** The numbers of all keys in the list, deleted ones included, in ascending order. */
  get sequences(): readonly number[] {
    return this.#sequences;
  }

  /** Adds a key of a snapshot with its old number. A deleted key may be given by any name. */
  restore(key: string, sequence: number): void {
    this.#keys.push(key);
    this.#sequences.push(sequence);
  }

  /** `steps` counts deleted keys as well: walking over them takes time. */
  *from(from: number, steps?: SearchBudget): Generator<readonly [sequence: number, key: string], void, undefined> {
    for (let position = this.#positionOf(from); position < this.#keys.length; position++) {
      steps?.take(1);
      const key = this.#keys[position] as string;
      const sequence = this.#sequences[position] as number;
      if (this.#isLive(key, sequence)) yield [sequence, key];
    }
  }

  /** Remove all keys. The key numbers continue after the highest number, so that a running SCAN also finds new keys. */
  clear(): void {
    this.#keys = [];
    this.#sequences = [];
  }

  #positionOf(sequence: number): number {
    let low = 0;
    let high = this.#sequences.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#sequences[middle] as number) < sequence) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Remove deleted keys from the list. The list is changed in place, because there may be no memory for a copy. */
  #compact(): void {
    let kept = 0;
    for (const [position, key] of this.#keys.entries()) {
      const sequence = this.#sequences[position] as number;
      if (!this.#isLive(key, sequence)) continue;
      this.#keys[kept] = key;
      this.#sequences[kept++] = sequence;
    }
    this.#keys.length = kept;
    this.#sequences.length = kept;
  }
}
