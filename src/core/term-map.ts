/**
 * Stores the term of each log entry, for the logs of both scribes and workers. Consecutive entries of the same term are
 * stored as one run, so memory grows only with the number of terms.
 *
 * Invariants: runs ascend by index and by term. They cover exactly the indexes `(base, tail]`, where `base` is the last
 * entry that was dropped from the start of the log, and `tail` is the last entry of the log.
 */
import { assert } from './assert.ts';
import type { EntryId, Index, Term } from './types.ts';

export interface TermRun {
  readonly term: Term;
  readonly firstIndex: Index;
}

export class TermMap {
  /** The last entry that was dropped from the start of the log. The log holds the entries `(base, tail]`. */
  #base: EntryId;
  #runs: TermRun[] = [];
  /** The last entry of the log. It equals `base` if the log is empty. */
  #tail: EntryId;

  constructor(base: EntryId, runs: readonly TermRun[] = [], tailIndex: Index = base.index) {
    this.#base = base;
    this.#runs = [...runs];
    this.#tail = { index: tailIndex, term: runs.at(-1)?.term ?? base.term };
    assert(
      runs.length === 0 ? tailIndex === base.index : runs[0]?.firstIndex === base.index + 1,
      'the first term run begins right after the start of the log',
    );
  }

  get base(): EntryId {
    return this.#base;
  }

  get tail(): EntryId {
    return this.#tail;
  }

  /** Returns the term of the entry at `index`, or undefined unless `base.index <= index <= tail.index`. */
  termAt(index: Index): Term | undefined {
    if (index === this.#base.index) return this.#base.term;
    if (index < this.#base.index || index > this.#tail.index) return undefined;
    return this.#runs[this.#runAt(index)]?.term;
  }

  /** Returns the id of the entry at `index`. Requires `base.index <= index <= tail.index`. */
  idAt(index: Index): EntryId {
    const term = this.termAt(index);
    assert(term !== undefined, 'the index is within the log');
    return { index, term };
  }

  /** True if the log has an entry with this index and term. `base` counts as such an entry. */
  holds(id: EntryId): boolean {
    return this.termAt(id.index) === id.term;
  }

  append(count: number, term: Term): void {
    assert(count >= 0, 'an append never shortens the log');
    assert(term >= this.#tail.term, 'terms never decrease along a log');
    if (this.#runs.length === 0 || this.#tail.term !== term)
      this.#runs.push({ term, firstIndex: this.#tail.index + 1 });
    this.#tail = { index: this.#tail.index + count, term };
  }

  /** Removes the entry at `from` and all later ones. */
  truncateFrom(from: Index): void {
    assert(from > this.#base.index, 'a truncation stays after the start of the log');
    if (from > this.#tail.index) return;
    this.#tail = this.idAt(from - 1);
    while (this.#runs.length > 0 && (this.#runs.at(-1) as TermRun).firstIndex >= from) this.#runs.pop();
    assert((this.#runs.at(-1) ?? this.#base).term === this.#tail.term, 'the last term run has the term of the tail');
  }

  /** Drops the start of the log, up to and including the entry at `index`. That entry becomes the new `base`. */
  dropThrough(index: Index): void {
    if (index <= this.#base.index) return;
    this.#base = this.idAt(index);
    if (index === this.#tail.index) {
      this.#runs = [];
      return;
    }
    const first = this.#runAt(index + 1);
    if (first > 0) this.#runs.splice(0, first);
    this.#runs[0] = { term: (this.#runs[0] as TermRun).term, firstIndex: index + 1 };
  }

  /**
   * Finds where to truncate this log before a `restart` after the entry `{ index, term }`.
   *
   * Returns the first index of the earliest run that is in the way. A run is in the way if its term exceeds `term`, or
   * if it ends at or after `index`. Returns null if no run is in the way, or if this log contains the given entry.
   */
  firstAgainst({ index, term }: EntryId): Index | null {
    const found = this.#runs.find(
      (run, position) => run.term > term || index < (this.#runs[position + 1]?.firstIndex ?? this.#tail.index + 1),
    );
    return found === undefined || this.termAt(index) === term ? null : found.firstIndex;
  }

  /** Drops all entries, and makes the log start after `base`. Used if the log does not contain the entry `base`. */
  restart(base: EntryId): void {
    assert(base.index >= this.#base.index, 'a log never restarts before its old start');
    this.#base = base;
    this.#runs = [];
    this.#tail = { index: base.index, term: base.term };
  }

  /**
   * Returns the last entry that this log may share with another log that contains the entry `id`. That is the last
   * entry whose index and term are both at most those of `id`, or else `base`.
   *
   * For example, if entries 1 to 5 have the terms 1 1 3 3 3, and `id` is entry 5 of term 2, the result is entry 2.
   * Because whole terms are skipped, two servers find the common part of their logs with one round trip per term
   * instead of one per entry (R18).
   */
  hintFor(id: EntryId): EntryId {
    const index = Math.min(id.index, this.#tail.index);
    if (index <= this.#base.index) return this.#base;
    for (let position = this.#runAt(index); position >= 0; position--) {
      const run = this.#runs[position] as TermRun;
      if (run.term > id.term) continue;
      const next = this.#runs[position + 1];
      return { index: Math.min(index, next === undefined ? this.#tail.index : next.firstIndex - 1), term: run.term };
    }
    return this.#base;
  }

  /** The position in `#runs` of the run that contains `index`. */
  #runAt(index: Index): number {
    assert(index > this.#base.index && index <= this.#tail.index, 'only an entry of the log has a term run');
    let low = 0;
    let high = this.#runs.length - 1;
    while (low < high) {
      const middle = (low + high + 1) >>> 1;
      if ((this.#runs[middle] as TermRun).firstIndex <= index) low = middle;
      else high = middle - 1;
    }
    return low;
  }
}
