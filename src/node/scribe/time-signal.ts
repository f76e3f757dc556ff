/**
 * Sends this scribe's time of day to all connected workers, which compare it with their own clocks. The workers do not
 * request the time, because a request on the leader's link would interrupt the fast path.
 */
import { systemClock } from '../../base/clock.ts';
import { type PeerKey, workerKey } from '../../core/messages.ts';
import type { Links } from '../../net/links/links.ts';

/** How often to check whether the time of day has jumped. Node.js has no event for a change of the system clock. */
const POLL_MILLIS = 250;
/** If the clock has jumped by at least this much, the new time is sent immediately. */
const STEP_MILLIS = 100;
/** The time is sent this often even without a jump, because clocks drift and the last message may have been delayed. */
const REPEAT_MILLIS = 2000;

export class TimeSignal {
  readonly #links: Links;
  /** When the time was last sent to all workers, by the monotonic clock (`at`) and as the time of day. */
  #lastSent = { at: 0, wallMillis: 0 };
  #cancel = (): void => {};

  constructor(links: Links) {
    this.#links = links;
    this.#poll();
  }

  /**
   * Sends the time to one worker. Call this before anything else is sent on a new link, so that a worker that has the
   * votes of a quorum also knows the clocks of that quorum.
   */
  tell(worker: PeerKey): void {
    this.#links.offer(worker, { kind: 'time', wallMillis: systemClock.wallMillis() });
  }

  stop(): void {
    this.#cancel();
  }

  #poll(): void {
    this.#cancel = systemClock.setTimer(POLL_MILLIS, () => this.#poll());
    const at = systemClock.now();
    const wallMillis = systemClock.wallMillis();
    const elapsed = at - this.#lastSent.at;
    if (elapsed < REPEAT_MILLIS && Math.abs(wallMillis - this.#lastSent.wallMillis - elapsed) < STEP_MILLIS) return;
    this.#lastSent = { at, wallMillis };
    for (const { incarnation } of this.#links.workers) this.tell(workerKey(incarnation));
  }
}
