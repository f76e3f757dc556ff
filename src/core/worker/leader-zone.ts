/**
 * Decides when a leader hands leadership to a worker in the zone that the operator prefers for the leader.
 *
 * Each worker has its own setting for the preferred zone (`leaderZone`). If the settings disagree, workers could pass
 * leadership back and forth. To prevent that, a leader never chooses a worker that would itself prefer another zone.
 */
import type { Incarnation } from '../types.ts';

/** How long a worker must have been fit to lead (see `Successor.isFit`) before it is asked to take over. */
const FIT_MILLIS = 5000;
/**
 * That wait doubles with each transfer of leadership, up to this limit. Otherwise a worker that fails whenever it leads
 * would be handed the leadership again every few seconds.
 */
const MAX_FIT_MILLIS = 10 * 60_000;
/** After this long without a transfer, the wait returns to `FIT_MILLIS`. */
const FORGET_MILLIS = 3 * MAX_FIT_MILLIS;

export interface Placed {
  /** The zone in which a worker runs. */
  readonly zone?: string | undefined;
  /** The zone in which that worker wants the leader to run. */
  readonly leaderZone?: string | undefined;
}

export interface Successor extends Placed {
  readonly incarnation: Incarnation;
  /** True if the worker serves requests, has memory to spare, and can reach a vote quorum of scribes. */
  readonly isFit: boolean;
}

/** True if the worker is outside its preferred zone, and so gives leadership away when it can. */
export const isMisplaced = ({ zone, leaderZone }: Placed): boolean => leaderZone !== undefined && zone !== leaderZone;

export class LeaderZone {
  readonly #own: Placed;
  /** The workers that could take over, each with the time since which it has been fit without a break. */
  #fitSince = new Map<Incarnation, number>();
  /** How long a worker must have been fit before the next transfer. */
  #waitMillis = FIT_MILLIS;
  #transferredAt = Number.NEGATIVE_INFINITY;

  constructor(own: Placed) {
    this.#own = own;
  }

  /** Returns the worker to hand leadership to now, or null. `followers` is empty while this worker does not lead. */
  observe(followers: readonly Successor[], now: number): Incarnation | null {
    if (!isMisplaced(this.#own)) return null;
    const fit = followers.filter((it) => it.isFit && it.zone === this.#own.leaderZone && !isMisplaced(it));
    this.#fitSince = new Map(fit.map(({ incarnation }) => [incarnation, this.#fitSince.get(incarnation) ?? now]));
    if (now - this.#transferredAt > FORGET_MILLIS) this.#waitMillis = FIT_MILLIS;
    const [chosen] = [...this.#fitSince].find(([, since]) => now - since >= this.#waitMillis) ?? [];
    if (chosen === undefined) return null;
    // If this transfer fails, another worker should be chosen next. So give the others a head start: treat them as if
    // they had been fit for `FIT_MILLIS`, and let the chosen worker start again from zero.
    for (const other of this.#fitSince.keys()) this.#fitSince.set(other, now - FIT_MILLIS);
    this.#fitSince.delete(chosen);
    this.#waitMillis = Math.min(2 * this.#waitMillis, MAX_FIT_MILLIS);
    this.#transferredAt = now;
    return chosen;
  }
}
