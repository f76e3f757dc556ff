/**
 * Gives out the ids for sequence marks, and finds out whether the cluster accepts such marks.
 *
 * Version 5 of the named logs takes a command with a mark for malformed, and refuses all its operations. So a client
 * must ask before it sends a mark. It asks only when a change has had to wait, so most clients never ask.
 */
import { systemClock } from '../../../base/clock.ts';
import { randomHex } from '../../../base/random.ts';
import { QUERY } from '../format/queries.ts';

/** The shortest time between two queries. A cluster that has refused the query may be upgraded later. */
const ASK_AGAIN_MILLIS = 10_000;

export class LaneIds {
  readonly #read: (query: Uint8Array) => Promise<Uint8Array>;
  #areAccepted = false;
  #lastId: number | null = null;
  #askedAtMillis = Number.NEGATIVE_INFINITY;

  constructor(read: (query: Uint8Array) => Promise<Uint8Array>) {
    this.#read = read;
  }

  get areAccepted(): boolean {
    return this.#areAccepted;
  }

  /** Returns a new id. Each client counts from a random number of 52 bits, so that the ids of clients do not meet. */
  next(): number {
    this.#lastId = (this.#lastId ?? Number.parseInt(randomHex(7).slice(1), 16)) + 1;
    return this.#lastId;
  }

  /** Finds out in the background whether the cluster accepts marks. */
  ask(): void {
    if (this.areAccepted || systemClock.now() < this.#askedAtMillis + ASK_AGAIN_MILLIS) return;
    this.#askedAtMillis = systemClock.now();
    void this.#query();
  }

  /** Called when the state machine could not decode a command. A restore may have brought back version 5. */
  doubt(): void {
    this.#areAccepted = false;
  }

  async #query(): Promise<void> {
    try {
      const [answer] = await this.#read(Uint8Array.of(QUERY.acceptsMarks));
      this.#areAccepted = answer === 1;
    } catch {
      // The worker is of an earlier release, or cannot be reached. The changes go on without marks.
    }
  }
}
