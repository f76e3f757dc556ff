/**
 * Sends this scribe's time of day to all connected workers, which compare it with their own clocks. The workers do not
 * request the time, because a request on the leader's link would interrupt the fast path. One timer watches the clock
 * for all logs of the scribe.
 */
import { systemClock } from '../../base/clock.ts';
import { schedule } from '../../base/scheduler.ts';
import { type PeerKey, workerKey } from '../../core/messages.ts';
import type { Links } from '../../net/links/links.ts';

/** How often to check whether the time of day has jumped. Node.js has no event for a change of the system clock. */
const POLL_MILLIS = 200;
/** If the clock has jumped by at least this much, the new time is sent immediately. */
const STEP_MILLIS = 100;
/** The time is sent this often even without a jump, because clocks drift and the last message may have been delayed. */
const REPEAT_MILLIS = 2000;

export class TimeSignal {
  readonly #served = new Set<Links>();
  /** When the time was last sent to all workers, by the monotonic clock (`at`) and as the time of day. */
  #lastSent = { at: 0, wallMillis: 0 };
  #cancel = (): void => {};

  /** Sends the time to the workers of `links` until `remove`. */
  add(links: Links): void {
    if (this.#served.add(links).size === 1) this.#poll();
  }

  /**
   * Sends the time to one worker. Call this before anything else is sent on a new link, so that a worker that has the
   * votes of a quorum also knows the clocks of that quorum.
   */
  tell(links: Links, worker: PeerKey): void {
    links.send(worker, { kind: 'time', wallMillis: systemClock.wallMillis() });
  }

  remove(links: Links): void {
    this.#served.delete(links);
    if (this.#served.size === 0) this.#cancel();
  }

  #poll(): void {
    this.#cancel = schedule(systemClock, POLL_MILLIS, () => this.#poll());
    const at = systemClock.now();
    const wallMillis = systemClock.wallMillis();
    const elapsed = at - this.#lastSent.at;
    if (elapsed < REPEAT_MILLIS && Math.abs(wallMillis - this.#lastSent.wallMillis - elapsed) < STEP_MILLIS) return;
    this.#lastSent = { at, wallMillis };
    for (const links of this.#served)
      for (const { incarnation } of links.workers) this.tell(links, workerKey(incarnation));
  }
}
