/**
 * Tracks the position of each server or client that reads old entries or a snapshot from this scribe, so that retention
 * (plan.ts) keeps what the reader needs next. Such a position is called a hold. There is no request for a hold: each
 * read creates or renews the reader's hold, and the hold expires when the reader stops reading.
 */
import type { Clock } from '../../../base/clock.ts';
import { assert } from '../../../core/assert.ts';
import type { Index } from '../../../core/types.ts';

/** A hold expires this long after the reader's last read. */
const LEASE_MILLIS = 60_000;
/**
 * A hold lasts for at most this long after the reader's link has closed. This gives the reader time to reconnect, or to
 * go on from a finished snapshot to the entries after it.
 */
const GRACE_MILLIS = 3000;
const MAX_HOLDS = 4096;

export class Holds {
  readonly #clock: Pick<Clock, 'now'>;
  /** The hold of each reader, with the least recently renewed first. */
  readonly #holds = new Map<unknown, { readonly index: Index; endsAt: number }>();

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock;
  }

  /** Records that `reader` is reading the entries after `index`, or the snapshot that ends at `index`. */
  reads(reader: unknown, index: Index): void {
    this.#holds.delete(reader);
    this.#holds.set(reader, { index, endsAt: this.#clock.now() + LEASE_MILLIS });
    if (this.#holds.size > MAX_HOLDS) this.#holds.delete(this.#holds.keys().next().value);
    assert(this.#holds.size <= MAX_HOLDS, 'the number of holds is bounded');
  }

  /** Shortens the hold of a reader whose link has closed. */
  left(reader: unknown): void {
    const hold = this.#holds.get(reader);
    if (hold !== undefined) hold.endsAt = Math.min(hold.endsAt, this.#clock.now() + GRACE_MILLIS);
  }

  /** The log indexes of all holds that have not expired. */
  get indexes(): readonly Index[] {
    const now = this.#clock.now();
    for (const [reader, { endsAt }] of this.#holds) if (endsAt <= now) this.#holds.delete(reader);
    return [...this.#holds.values()].map(({ index }) => index);
  }
}
