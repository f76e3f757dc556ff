/**
 * Slows down the heartbeats of a leader that has nothing to do.
 *
 * Every heartbeat wakes a thread on each scribe and each worker. That is cheap for one log, but the heartbeats of 64 idle
 * shards would keep a core of every node busy. So a leader that has been idle for a while waits longer between
 * heartbeats. Each append tells its receiver how long the leader may be silent (R8), and a slow heartbeat adds the longer
 * wait to that time. A slow heartbeat may thus be just as late as a normal one before anybody suspects the leader.
 *
 * The price is that the loss of an idle leader's host is noticed later, by at most the added wait. A crashed process is
 * still noticed at once (R9). Only timing changes, so safety does not depend on this file.
 */
import type { WorkerOptions } from '../effects.ts';

/** A leader is idle after this long without a request, and without a link that has opened or closed. */
export const IDLE_AFTER_MILLIS = 1000;

export class HeartbeatPace {
  readonly #options: WorkerOptions;
  /** How much longer the interval between slow heartbeats is than the normal interval. */
  readonly #addedMillis: number;
  #activeAt: number;
  #isSlow = false;
  #quickenedAt = Number.NEGATIVE_INFINITY;

  /** Returns null if the heartbeats never slow down. They do not if leases are on, because heartbeats renew a lease. */
  static of(options: WorkerOptions, now: number): HeartbeatPace | null {
    const addedMillis = (options.idleHeartbeatMillis ?? 0) - options.heartbeatMillis;
    return addedMillis > 0 && options.leaseMillis === 0 ? new HeartbeatPace(options, addedMillis, now) : null;
  }

  private constructor(options: WorkerOptions, addedMillis: number, now: number) {
    this.#options = options;
    this.#addedMillis = addedMillis;
    this.#activeAt = now;
  }

  /** The time to add to the heartbeat interval, and to the timeout that the leader announces. */
  get delayMillis(): number {
    return this.#isSlow ? this.#addedMillis : 0;
  }

  /** Returns to the normal pace. */
  noteActivity(now: number): void {
    this.#activeAt = now;
    if (this.#isSlow) this.#quickenedAt = now;
    this.#isSlow = false;
  }

  /** Call this before a round of heartbeats, if no follower lacks an entry. */
  slowDownIfIdle(now: number): void {
    this.#isSlow = now - this.#activeAt >= IDLE_AFTER_MILLIS;
  }

  /**
   * How much older than usual a scribe's last answer may be, because the scribe was asked less often. The allowance
   * outlasts the slow pace, so that the scribe has the usual time to answer the first normal append.
   */
  allowanceMillis(now: number): number {
    return this.#isSlow || now - this.#quickenedAt < this.#options.electionTimeoutMaxMillis ? this.#addedMillis : 0;
  }
}
