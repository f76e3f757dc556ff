/**
 * The frontier of an exact search: all states found so far, each with the state from which it was first reached.
 *
 * If two states have equal local states, and the first has sent every message that the second has, then the second is
 * superfluous. Whatever can follow the second can also follow the first.
 */
import { larger } from './rows.ts';
import type { SentSets } from './sent-sets.ts';
import { Tuples } from './tuples.ts';

export class Visited {
  /** Set when a violation is in a state other than the one being expanded. */
  last: number | null = null;
  /** States kept, superfluous ones included. */
  count = 0;
  /** The number of steps from the start to the state that was taken last. */
  depth = 0;
  #taken = -1;
  #levelEnds = 1;
  superfluous = 0;
  readonly #sentSets: SentSets;
  readonly #plain: boolean;
  readonly #slots: number;
  readonly localStates: Tuples;
  /** Linked lists of the states with equal local states: the newest for each row, and the previous for each state. */
  #heads = new Int32Array(1 << 12).fill(-1);
  #before = new Int32Array(1 << 12);
  #sets: Int32Array;
  /** For each state, the number of its row of local states, or -1 minus that number if the state is superfluous. */
  #rows = new Int32Array(1 << 12);
  #parents = new Int32Array(1 << 12);

  /** With `plain`, no state makes another superfluous. */
  constructor(slots: number, sentSets: SentSets, plain: boolean) {
    this.#plain = plain;
    this.#slots = slots;
    this.#sentSets = sentSets;
    this.localStates = new Tuples(slots);
    this.#sets = new Int32Array(slots << 12);
  }

  /** Adds `state`: the local states, followed by their sets of sent messages. Returns whether the row is new. */
  add(state: Int32Array, from: number): boolean {
    const { count } = this.localStates;
    const row = this.localStates.enter(state);
    while (row >= this.#heads.length) this.#heads = larger(this.#heads, 1, -1);
    let after = -1;
    for (let at = this.#heads[row] as number; at !== -1; at = this.#before[at] as number) {
      const order = this.#compare(state, at);
      if (order === 'within') return false;
      if (order === 'beyond') {
        if (after === -1) this.#heads[row] = this.#before[at] as number;
        else this.#before[after] = this.#before[at] as number;
        this.#rows[at] = -1 - row;
        this.superfluous++;
      } else after = at;
    }
    if (this.count === this.#parents.length) this.#grow();
    for (let slot = 0; slot < this.#slots; slot++)
      this.#sets[this.count * this.#slots + slot] = state[this.#slots + slot] as number;
    this.#parents[this.count] = from;
    this.#rows[this.count] = row;
    this.#before[this.count] = this.#heads[row] as number;
    this.#heads[row] = this.count++;
    return row === count;
  }

  /** Copies the oldest unexpanded state that is not superfluous to `into`. Returns its number, or -1. */
  take(into: Int32Array): number {
    while (++this.#taken < this.count) {
      if (this.#taken === this.#levelEnds) {
        this.#levelEnds = this.count;
        this.depth++;
      }
      if (this.#read(this.#taken, into)) return this.#taken;
    }
    return -1;
  }

  /** Returns the states from the start to `last` if that is set, and otherwise to `at`. */
  path(at: number): number[][] {
    const path: number[][] = [];
    const state = new Int32Array(2 * this.#slots);
    for (let before = this.last ?? at; before >= 0; before = this.#parents[before] as number) {
      this.#read(before, state);
      path.unshift([...state]);
    }
    return path;
  }

  /** Whether the sent messages of `state` are a subset or a superset of those of the state `at`. */
  #compare(state: Int32Array, at: number): 'within' | 'beyond' | 'neither' {
    let isWithin = true;
    let isBeyond = true;
    for (let slot = 0; slot < this.#slots; slot++) {
      const here = state[this.#slots + slot] as number;
      const there = this.#sets[at * this.#slots + slot] as number;
      isWithin &&= this.#plain ? here === there : this.#sentSets.isWithin(here, there);
      isBeyond &&= !this.#plain && this.#sentSets.isWithin(there, here);
      if (!isWithin && !isBeyond) return 'neither';
    }
    return isWithin ? 'within' : 'beyond';
  }

  /** Copies the state `at` to `into`. Returns false if the state is superfluous. */
  #read(at: number, into: Int32Array): boolean {
    const row = this.#rows[at] as number;
    this.localStates.read(row < 0 ? -1 - row : row, into);
    for (let slot = 0; slot < this.#slots; slot++)
      into[this.#slots + slot] = this.#sets[at * this.#slots + slot] as number;
    return row >= 0;
  }

  #grow(): void {
    this.#sets = larger(this.#sets, this.#slots);
    this.#rows = larger(this.#rows);
    this.#parents = larger(this.#parents);
    this.#before = larger(this.#before);
  }
}
