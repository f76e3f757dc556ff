/**
 * A search frontier that over-approximates, for scopes that are too large for `Visited`. It keeps one entry for each
 * row of local states, with the union of the messages sent in all histories that led to that row.
 *
 * More sent messages only allow more steps, so every real state is covered. If this search finds no violation, none
 * exists within the bounds. A violation that it does find may be unreachable in reality.
 */
import { larger } from './rows.ts';
import type { SentSets } from './sent-sets.ts';
import { Tuples } from './tuples.ts';

export class Joined {
  /** Set when a violation is in a row other than the one being expanded. Unused here, since there are no paths. */
  last: number | null = null;
  /** The round of the search in which the last row was taken. */
  depth = 0;
  readonly localStates: Tuples;
  readonly #sentSets: SentSets;
  readonly #slots: number;
  #sets: Int32Array;
  /** A ring buffer of the rows that are new, or whose sets have grown since they were taken. */
  #waiting = new Int32Array(1 << 12);
  #first = 0;
  #length = 0;
  /** For each row, whether it is in `#waiting`. */
  #waits = new Uint8Array(1 << 12);
  #taken = 0;
  /** How many rows are left in the current round. */
  #left = 1;

  constructor(slots: number, sentSets: SentSets) {
    this.#slots = slots;
    this.#sentSets = sentSets;
    this.localStates = new Tuples(slots);
    this.#sets = new Int32Array(slots << 12);
  }

  get count(): number {
    return this.localStates.count;
  }

  /** How often rows were taken again. */
  get superfluous(): number {
    return Math.max(0, this.#taken - this.count);
  }

  /** Adds `state`: the local states, followed by their sets of sent messages. Returns whether the row is new. */
  add(state: Int32Array): boolean {
    const { count } = this.localStates;
    const row = this.localStates.enter(state);
    const isNew = row === count;
    if (isNew && row === this.#waits.length) this.#grow();
    let grown = isNew;
    for (let slot = 0; slot < this.#slots; slot++) {
      const place = row * this.#slots + slot;
      const more = state[this.#slots + slot] as number;
      const before = this.#sets[place] as number;
      const all = isNew ? more : this.#sentSets.union(before, more);
      grown ||= all !== before;
      this.#sets[place] = all;
    }
    if (grown && this.#waits[row] === 0) this.#push(row);
    return isNew;
  }

  /** Copies the row that has waited longest to `into`. Returns its number, or -1 if no row waits. */
  take(into: Int32Array): number {
    if (this.#length === 0) return -1;
    if (this.#left-- === 0) {
      this.#left = this.#length - 1;
      this.depth++;
    }
    const row = this.#waiting[this.#first] as number;
    this.#first = (this.#first + 1) % this.#waiting.length;
    this.#length--;
    this.#waits[row] = 0;
    this.#taken++;
    this.localStates.read(row, into);
    for (let slot = 0; slot < this.#slots; slot++)
      into[this.#slots + slot] = this.#sets[row * this.#slots + slot] as number;
    return row;
  }

  /** Stores the sets of sent messages of `state` for a row that was taken. */
  keep(row: number, state: Int32Array): void {
    for (let slot = 0; slot < this.#slots; slot++)
      this.#sets[row * this.#slots + slot] = state[this.#slots + slot] as number;
  }

  /** Returns no path, because the messages of a row come from different histories. */
  path(): number[][] {
    return [];
  }

  #push(row: number): void {
    if (this.#length === this.#waiting.length) {
      const longer = new Int32Array(2 * this.#length);
      for (let at = 0; at < this.#length; at++)
        longer[at] = this.#waiting[(this.#first + at) % this.#waiting.length] as number;
      this.#waiting = longer;
      this.#first = 0;
    }
    this.#waiting[(this.#first + this.#length++) % this.#waiting.length] = row;
    this.#waits[row] = 1;
  }

  #grow(): void {
    this.#sets = larger(this.#sets, this.#slots);
    const waits = new Uint8Array(this.#waits.length + (this.#waits.length >> 2));
    waits.set(this.#waits);
    this.#waits = waits;
  }
}
