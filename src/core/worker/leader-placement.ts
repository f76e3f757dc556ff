/**
 * Decides when a leader hands leadership to a worker that is better placed (R37). There are two reasons to do so:
 * - The operator prefers another zone for the leader (`leaderZone`).
 * - The leaders of the shards should be spread over the workers. The workers that are fit to lead a shard are sorted by
 *   address, and shard N prefers the worker at position N modulo their number. So consecutive shards prefer the workers
 *   in turn, and the shards need not talk to each other. Shard 0 has no preferred worker.
 *
 * Each worker has its own setting for the preferred zone. If the settings disagree, workers could pass leadership back
 * and forth. To prevent that, a leader spreads only over workers with its own setting, and otherwise never chooses a
 * worker that would itself prefer another zone.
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
/**
 * How long a worker that is no longer fit keeps its position. Otherwise every restart of a worker would shift the
 * positions twice, and move the leaders of most shards that this worker does not even lead.
 */
const ABSENT_MILLIS = 60_000;

export interface Placed {
  /** The zone in which a worker runs. */
  readonly zone?: string | undefined;
  /** The zone in which that worker wants the leader to run. */
  readonly leaderZone?: string | undefined;
}

interface Candidate extends Placed {
  /** The worker's `host:port`, which is the same in all shards, and after a restart. */
  readonly address: string;
}

export interface Successor extends Candidate {
  readonly incarnation: Incarnation;
  /** True if the worker serves requests, has memory to spare, and can reach a vote quorum of scribes. */
  readonly isFit: boolean;
}

/** True if the worker is outside its preferred zone, and so gives leadership away when it can. */
export const isMisplaced = ({ zone, leaderZone }: Placed): boolean => leaderZone !== undefined && zone !== leaderZone;

export class LeaderPlacement {
  readonly #own: Candidate;
  readonly #shard: number;
  /** The workers that should take over, each with the time since which it has been fit and wanted without a break. */
  #fitSince = new Map<Incarnation, number>();
  /** The addresses of the workers that have a position, each with the time since which it is unfit, or null. */
  readonly #unfitSince = new Map<string, number | null>();
  /** How long a worker must have been fit before the next transfer. */
  #waitMillis = FIT_MILLIS;
  #transferredAt = Number.NEGATIVE_INFINITY;
  #hasSuccessor = false;
  #isSettled = false;

  constructor(own: Candidate, shard = 0) {
    this.#own = own;
    this.#shard = shard;
  }

  /** True if, at the last observation, some fit worker was better placed than this worker. */
  get hasSuccessor(): boolean {
    return this.#hasSuccessor;
  }

  /** True if no further observation is needed until a worker comes or goes. */
  get isSettled(): boolean {
    return this.#isSettled;
  }

  /** Call this when a term of leadership has ended. Only a leader sees the other workers. */
  forgetWorkers(): void {
    this.#fitSince.clear();
    this.#unfitSince.clear();
  }

  /** Returns the worker to hand leadership to now, or null. `followers` are the other workers of the shard. */
  observe(followers: readonly Successor[], now: number): Incarnation | null {
    const allFit = followers.filter(({ isFit }) => isFit);
    const fit = this.#betterPlaced(allFit, now);
    const isAnyAbsent = [...this.#unfitSince.values()].some((since) => since !== null);
    this.#hasSuccessor = fit.length > 0;
    this.#isSettled = this.#shard !== 0 && fit.length === 0 && allFit.length === followers.length && !isAnyAbsent;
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

  /** Returns the fit workers that should lead in place of this worker, the best first. */
  #betterPlaced(fit: readonly Successor[], now: number): readonly Successor[] {
    const own = this.#own;
    const inZone = isMisplaced(own) ? fit.filter((it) => it.zone === own.leaderZone && !isMisplaced(it)) : [];
    if (this.#shard === 0) return inZone;
    if (inZone.length > 0) {
      const preferred = this.#preferredAmong(inZone.map(({ address }) => address));
      return inZone.toSorted((one, other) => Number(other.address === preferred) - Number(one.address === preferred));
    }
    const equals = fit.filter((it) => it.leaderZone === own.leaderZone && isMisplaced(it) === isMisplaced(own));
    for (const [address, since] of this.#unfitSince) {
      if (now - (since ?? now) >= ABSENT_MILLIS) this.#unfitSince.delete(address);
      else this.#unfitSince.set(address, since ?? now);
    }
    for (const { address } of [own, ...equals]) this.#unfitSince.set(address, null);
    const preferred = this.#preferredAmong([...this.#unfitSince.keys()]);
    return preferred === own.address ? [] : equals.filter(({ address }) => address === preferred);
  }

  #preferredAmong(addresses: readonly string[]): string | undefined {
    return addresses.toSorted()[this.#shard % addresses.length];
  }
}
