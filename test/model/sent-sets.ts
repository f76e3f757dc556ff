/**
 * Interns the sets of envelopes that slots have sent, so that equal sets have the same number.
 *
 * A sent envelope may arrive at any later time, any number of times, or never. Delivery therefore does not remove it
 * from its set, and reordering, duplication and loss need no states of their own.
 */
import type { Envelopes } from './envelopes.ts';
import type { Symmetry } from './names.ts';
import { Pairs } from './pairs.ts';
import { Table } from './table.ts';

export const EMPTY_SET = 0;

export class SentSets {
  readonly allEnvelopes: Envelopes;
  readonly #symmetries: readonly Symmetry[];
  readonly #all: (readonly number[])[] = [];
  readonly #byText = new Map<string, number>();
  /** Caches of `to`, by set and slot, and of `renamed`, by set and symmetry. */
  readonly #to: Table;
  readonly #renamed: Table;
  readonly #unions = new Pairs();
  readonly #within = new Pairs();

  constructor(envelopes: Envelopes, symmetries: readonly Symmetry[]) {
    this.allEnvelopes = envelopes;
    this.#symmetries = symmetries;
    this.#to = new Table((symmetries[0] as Symmetry).slots.length);
    this.#renamed = new Table(symmetries.length);
    this.enter([]);
  }

  get count(): number {
    return this.#all.length;
  }

  enter(envelopes: readonly number[]): number {
    const sorted = [...new Set(envelopes)].sort((left, right) => left - right);
    const text = sorted.join();
    let set = this.#byText.get(text);
    if (set === undefined) {
      set = this.#all.length;
      this.#all.push(sorted);
      this.#byText.set(text, set);
    }
    return set;
  }

  envelopes(set: number): readonly number[] {
    return this.#all[set] as readonly number[];
  }

  /** Returns the subset of `set` that is addressed to `slot`. */
  to(set: number, slot: number): number {
    let to = this.#to.get(set, slot);
    if (to === -1) {
      to = this.enter(this.envelopes(set).filter((envelope) => this.allEnvelopes.at(envelope).toSlot === slot));
      this.#to.put(set, slot, to);
    }
    return to;
  }

  union(set: number, more: number): number {
    if (more === EMPTY_SET || set === more) return set;
    let union = this.#unions.get(set, more);
    if (union === -1) {
      union = this.enter([...this.envelopes(set), ...this.envelopes(more)]);
      this.#unions.put(set, more, union);
    }
    return union;
  }

  /** Whether everything in `less` is in `more`. */
  isWithin(less: number, more: number): boolean {
    if (less === more || less === EMPTY_SET) return true;
    let within = this.#within.get(less, more);
    if (within === -1) {
      const all = new Set(this.envelopes(more));
      within = this.envelopes(less).every((envelope) => all.has(envelope)) ? 1 : 0;
      this.#within.put(less, more, within);
    }
    return within === 1;
  }

  renamed(set: number, place: number): number {
    let renamed = this.#renamed.get(set, place);
    if (renamed === -1) {
      const symmetry = this.#symmetries[place] as Symmetry;
      renamed = this.enter(this.envelopes(set).map((envelope) => this.allEnvelopes.renamed(envelope, symmetry, place)));
      this.#renamed.put(set, place, renamed);
    }
    return renamed;
  }
}
