/**
 * Finds the neighbours of an entry in a `Table` (table.ts) in constant time.
 *
 * The hash of a table has a term for each pair of neighbouring ordered keys. Between two neighbours there may be a
 * *gap*: a run of positions whose entries are deleted, or have unordered keys like "7". A gap can be as long as the
 * table. For example, a Map that serves as a queue begins with one. So the first and the last position of each gap
 * point at each other, and a search jumps over the gap.
 */

const NO_GAP = -1;

export class Gaps {
  /**
   * For the first and last position of a gap, the other end. For a position inside a gap, some position of that gap.
   * For all other positions NO_GAP, or nothing if the array is too short.
   */
  readonly #ends: number[] = [];

  has(position: number): boolean {
    return this.#endAt(position) !== NO_GAP;
  }

  /** Returns the nearest earlier position outside all gaps, or -1. `position` itself must lie outside all gaps. */
  before(position: number): number {
    const first = this.#endAt(position - 1);
    return (first === NO_GAP ? position : first) - 1;
  }

  /** Returns the nearest later position outside all gaps. `position` may lie anywhere. */
  after(position: number): number {
    let next = position + 1;
    while (this.has(next)) next = Math.max(next, this.#endAt(next)) + 1;
    return next;
  }

  /** Makes `position` part of a gap, which includes the gaps directly before and after it. */
  add(position: number): void {
    const first = this.before(position) + 1;
    const last = this.after(position) - 1;
    while (this.#ends.length < position) this.#ends.push(NO_GAP);
    this.#ends[position] = position;
    this.#mark(first, last);
  }

  /** Undoes the latest `add`. `previous` and `next` are what `before` and `after` returned before that call. */
  remove(position: number, previous: number, next: number): void {
    if (!this.has(position)) return;
    this.#ends[position] = NO_GAP;
    this.#mark(previous + 1, position - 1);
    this.#mark(position + 1, next - 1);
  }

  #mark(first: number, last: number): void {
    if (first > last) return;
    this.#ends[first] = last;
    this.#ends[last] = first;
  }

  #endAt(position: number): number {
    return position >= 0 && position < this.#ends.length ? this.#ends[position]! : NO_GAP;
  }
}
