/**
 * Bounds how long one log entry or query may search. A command that runs for many seconds would stop every worker, and
 * stop it again whenever the log is replayed. Steps are counted, not time, so that all workers decide alike.
 */

/** About one second of searching. */
const MAX_STEPS = 50_000_000;

/** Thrown by a read command that searches for too long. Write commands do not search. */
export class SearchTooLong extends Error {}

export class SearchBudget {
  #left = MAX_STEPS;

  take(steps: number): void {
    this.#left -= steps;
    if (this.#left < 0) throw new SearchTooLong();
  }
}
