/** Tells the workers what this scribe's clock says. They do not ask, since a question would interrupt the fast path. */
import { systemClock } from '../../base/clock.ts';
import { type PeerKey, workerKey } from '../../core/messages.ts';
import type { Links } from '../../net/links/links.ts';

/** Node.js does not announce that the clock was set. So it is compared with elapsed time this often. */
const POLL_MILLIS = 250;
const STEP_MILLIS = 100;
/** Also without a step: the last signal may have been delayed, and clocks drift. */
const REPEAT_MILLIS = 2000;

export class TimeSignal {
  readonly #links: Links;
  #told = { at: 0, wallMillis: 0 };
  #cancel = (): void => {};

  constructor(links: Links) {
    this.#links = links;
    this.#poll();
  }

  /** Call this before anything else is sent on a link, so that whoever has the votes of a quorum also has its clocks. */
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
    const elapsed = at - this.#told.at;
    if (elapsed < REPEAT_MILLIS && Math.abs(wallMillis - this.#told.wallMillis - elapsed) < STEP_MILLIS) return;
    this.#told = { at, wallMillis };
    for (const { incarnation } of this.#links.workers) this.tell(workerKey(incarnation));
  }
}
