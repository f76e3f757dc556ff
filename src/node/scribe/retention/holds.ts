/**
 * Retention holds: notes how far each reader has come, so that what it needs next is not dropped. Reading is holding:
 * nobody asks for a hold, and nobody can keep one without reading on.
 */
import type { Clock } from '../../../base/clock.ts';
import type { Index } from '../../../core/types.ts';

const LEASE_MILLIS = 60_000;
/** A reader whose link has ended may connect again, or go on from a snapshot to the log after it. */
const GRACE_MILLIS = 3000;
const MAX_HOLDS = 4096;

export class Holds {
  readonly #clock: Pick<Clock, 'now'>;
  /** In the order of the last read. */
  readonly #holds = new Map<unknown, { readonly index: Index; endsAt: number }>();

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock;
  }

  /** `reader` reads the log after the entry `index`, or the snapshot up to it. */
  reads(reader: unknown, index: Index): void {
    this.#holds.delete(reader);
    this.#holds.set(reader, { index, endsAt: this.#clock.now() + LEASE_MILLIS });
    if (this.#holds.size > MAX_HOLDS) this.#holds.delete(this.#holds.keys().next().value);
  }

  left(reader: unknown): void {
    const hold = this.#holds.get(reader);
    if (hold !== undefined) hold.endsAt = Math.min(hold.endsAt, this.#clock.now() + GRACE_MILLIS);
  }

  get indexes(): readonly Index[] {
    const now = this.#clock.now();
    for (const [reader, { endsAt }] of this.#holds) if (endsAt <= now) this.#holds.delete(reader);
    return [...this.#holds.values()].map(({ index }) => index);
  }
}
