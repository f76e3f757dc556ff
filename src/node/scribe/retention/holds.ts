/**
 * Tracks the position of each server or client that reads old entries or a snapshot from this scribe, so that retention
 * (plan.ts) keeps what the reader needs next. Such a position is called a hold. There is no request for a hold: each
 * read creates or renews the reader's hold, and the hold ends when the reader has finished, has left, or is silent.
 */
import type { Clock } from '../../../base/clock.ts';
import { assert } from '../../../core/assert.ts';
import type { Index } from '../../../core/types.ts';

/** A hold expires this long after the reader's last read. */
const LEASE_MILLIS = 60_000;
/**
 * A hold lasts for at most this long after the reader has finished, or its link has closed. This gives the reader time to
 * reconnect, or to go on from a finished snapshot to the entries after it. A reader that was quick is quick at that too,
 * so it gets no longer than it has read. Every snapshot is read when it is verified, and a busy log must not grow then.
 */
const GRACE_MILLIS = 3000;
/** The id with which a scribe connects to another scribe for its blobs. */
export const REPAIRING_SCRIBE = 'repair';
const MAX_HOLDS = 4096;

interface Reader {
  /** The last entry that the reader wants. Only a server says so, because its link stays open when it has finished. */
  readonly lastIndex?: Index | undefined;
  /** Whether the reader is another scribe, which plan.ts gives less room. */
  readonly isScribe: boolean;
}

interface Hold extends Reader {
  readonly index: Index;
  readonly beganAt: number;
  endsAt: number;
}

export class Holds {
  readonly #clock: Pick<Clock, 'now'>;
  /** The hold of each reader, with the least recently renewed first. */
  readonly #holds = new Map<unknown, Hold>();

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock;
  }

  /** Records that `reader` is reading the entries after `index`, or the snapshot that ends at `index`. */
  reads(reader: unknown, index: Index, given: Reader = { isScribe: false }): void {
    const now = this.#clock.now();
    const beganAt = this.#holds.get(reader)?.beganAt ?? now;
    this.#holds.delete(reader);
    this.#holds.set(reader, { ...given, index, beganAt, endsAt: now + LEASE_MILLIS });
    if (this.#holds.size > MAX_HOLDS) this.#holds.delete(this.#holds.keys().next().value);
    assert(this.#holds.size <= MAX_HOLDS, 'the number of holds is bounded');
  }

  /** Records that `reader` was sent the entries up to `index`. */
  sent(reader: unknown, index: Index): void {
    if (index >= (this.#holds.get(reader)?.lastIndex ?? Number.POSITIVE_INFINITY)) this.left(reader);
  }

  /** Shortens the hold of a reader that has finished, or whose link has closed. */
  left(reader: unknown): void {
    const hold = this.#holds.get(reader);
    const now = this.#clock.now();
    if (hold !== undefined) hold.endsAt = Math.min(hold.endsAt, now + Math.min(now - hold.beganAt, GRACE_MILLIS));
  }

  /** The log indexes of the holds that have not expired: of all, and of those whose readers are no scribes. */
  get indexes(): { readonly holds: readonly Index[]; readonly longHolds: readonly Index[] } {
    const now = this.#clock.now();
    for (const [reader, { endsAt }] of this.#holds) if (endsAt <= now) this.#holds.delete(reader);
    const all = [...this.#holds.values()];
    return {
      holds: all.map(({ index }) => index),
      longHolds: all.flatMap(({ index, isScribe }) => (isScribe ? [] : [index])),
    };
  }
}
