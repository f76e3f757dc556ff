/**
 * Finds the fullest of many owners that each have the same limit, such as the log with the most cursors.
 *
 * There may be millions of owners, so a scan of all of them would hold up commands. But only an owner that grows can
 * reach its limit. So an owner becomes a candidate when it grows, and only the candidates are measured. When there are
 * many candidates, the small ones are dropped. A dropped owner becomes a candidate again when it next grows.
 *
 * The result is therefore exact if the fullest owner has used half of its limit. Below that, the result may be too low
 * after the fullest owners have shrunk. Nothing here is replicated state.
 */

/** This many of the fullest candidates are kept, however small they are. */
const KEPT = 16;

export interface FullestOwner {
  readonly name: string;
  readonly used: number;
}

export class Fullest {
  readonly #limit: number;
  /** For each candidate's name, a function that returns its current use. */
  #candidates = new Map<string, () => number>();
  /** Small candidates are dropped when there are this many candidates. */
  #pruneAt = 4 * KEPT;

  constructor(limit: number) {
    this.#limit = limit;
  }

  /** Notes that the owner `name` has grown. `measure` must return its current use, and 0 once the owner is gone. */
  grew(name: string, measure: () => number): void {
    if (this.#candidates.set(name, measure).size >= this.#pruneAt) this.#prune();
  }

  /** Returns the fullest owner, or null if no owner uses anything. */
  find(): FullestOwner | null {
    return this.#prune()[0] ?? null;
  }

  /** Drops the small candidates, and returns the others, the fullest first. */
  #prune(): readonly FullestOwner[] {
    const kept = Array.from(this.#candidates, ([name, measure]) => ({ name, measure, used: measure() }))
      .sort((one, other) => other.used - one.used)
      .filter(({ used }, rank) => used > 0 && (rank < KEPT || used >= this.#limit / 2));
    this.#candidates = new Map(kept.map(({ name, measure }) => [name, measure]));
    this.#pruneAt = Math.max(4 * KEPT, 2 * kept.length);
    return kept;
  }
}
