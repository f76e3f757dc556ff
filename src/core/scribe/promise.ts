/**
 * The lease that a scribe grants a leader: a promise to vote for nobody else until the lease ends (R22), even if the
 * link closes (R9). Leases are not stored: a restarted scribe assumes that it has granted the longest one (R10).
 */
import type { ScribeOptions } from '../effects.ts';
import type { Term } from '../types.ts';

export class VotePromise {
  readonly #maxMillis: number;
  #until = Number.NEGATIVE_INFINITY;
  #term: Term;

  /** `term` was recovered from disk. A lease from before the restart belongs to this term or an earlier one. */
  constructor({ maxLeaseMillis, presumedLeaseMillis }: ScribeOptions, term: Term, now: number) {
    this.#maxMillis = maxLeaseMillis;
    this.#term = term;
    if (presumedLeaseMillis > 0) this.#until = now + presumedLeaseMillis;
  }

  get until(): number {
    return this.#until;
  }

  allowed(askedMillis: number): number {
    return Math.min(askedMillis, this.#maxMillis);
  }

  give(askedMillis: number, term: Term, now: number): void {
    const millis = this.allowed(askedMillis);
    if (millis === 0) return;
    this.#until = Math.max(this.#until, now + millis);
    this.#term = term;
  }

  /** True if the lease forbids a vote. `askedIn`: term of the leader that asked the candidate to take over, or null. */
  forbids(askedIn: Term | null, now: number): boolean {
    return now < this.#until && (askedIn === null || askedIn < this.#term);
  }
}
