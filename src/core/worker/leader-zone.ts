/**
 * Decides when a leader outside its preferred zone transfers leadership into it. Leadership goes only to a worker that
 * would keep it, so workers that prefer different zones never pass it round.
 */
import type { Incarnation } from '../types.ts';

/** How long a worker must have been fit before it is asked to lead. */
const FIT_MILLIS = 5000;
/** The wait doubles with each transfer, up to this: a worker that fails whenever it leads must not get it at once again. */
const MAX_FIT_MILLIS = 10 * 60_000;
/** A transfer so long ago no longer lengthens the wait. */
const FORGET_MILLIS = 3 * MAX_FIT_MILLIS;

export interface Placed {
  readonly zone?: string | undefined;
  readonly leaderZone?: string | undefined;
}

export interface Successor extends Placed {
  readonly incarnation: Incarnation;
  /** True if it serves, has memory to spare, and reaches a vote quorum. */
  readonly isFit: boolean;
}

/** True if this worker gives leadership away when it can. */
export const isMisplaced = ({ zone, leaderZone }: Placed): boolean => leaderZone !== undefined && zone !== leaderZone;

export class LeaderZone {
  readonly #own: Placed;
  #fitSince = new Map<Incarnation, number>();
  #waitMillis = FIT_MILLIS;
  #transferredAt = Number.NEGATIVE_INFINITY;

  constructor(own: Placed) {
    this.#own = own;
  }

  /** `followers`: none while this worker does not lead. Returns the worker to which leadership is to go now. */
  observe(followers: readonly Successor[], now: number): Incarnation | null {
    if (!isMisplaced(this.#own)) return null;
    const fit = followers.filter((it) => it.isFit && it.zone === this.#own.leaderZone && !isMisplaced(it));
    this.#fitSince = new Map(fit.map(({ incarnation }) => [incarnation, this.#fitSince.get(incarnation) ?? now]));
    if (now - this.#transferredAt > FORGET_MILLIS) this.#waitMillis = FIT_MILLIS;
    const [chosen] = [...this.#fitSince].find(([, since]) => now - since >= this.#waitMillis) ?? [];
    if (chosen === undefined) return null;
    // If it does not take over, the others have been fit for longer, so one of them is next.
    for (const other of this.#fitSince.keys()) this.#fitSince.set(other, now - FIT_MILLIS);
    this.#fitSince.delete(chosen);
    this.#waitMillis = Math.min(2 * this.#waitMillis, MAX_FIT_MILLIS);
    this.#transferredAt = now;
    return chosen;
  }
}
