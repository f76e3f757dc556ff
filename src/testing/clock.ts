/** The logged time of a test cluster. Timeouts and elections must never follow it. */
import { type Clock, systemClock } from '../base/clock.ts';
import type { LogService } from '../client/log-service.ts';
import { decodeFired, FIRE_TIMERS } from '../typed/timers/format.ts';

const FIRE = Uint8Array.of(FIRE_TIMERS);

export class MovableClock {
  readonly #startMillis = systemClock.wallMillis();
  readonly #startedAt: number | null;
  #advancedMillis = 0;

  /**
   * For the workers. Its monotonic time moves with its date, so that `LoggedClock` takes an advance for time that has
   * passed, not for a wrong clock.
   */
  readonly source: Clock = { ...systemClock, now: () => this.nowMillis, wallMillis: () => this.nowMillis };

  constructor(isRunning: boolean) {
    this.#startedAt = isRunning ? systemClock.now() : null;
  }

  get nowMillis(): number {
    const elapsed = this.#startedAt === null ? 0 : Math.floor(systemClock.now() - this.#startedAt);
    return this.#startMillis + this.#advancedMillis + elapsed;
  }

  /** Stops at each due time on the way, so that a timer which sets the next one repeats. `timers`: null if there are none. */
  async advance(millis: number, timers: Pick<LogService, 'propose'> | null): Promise<void> {
    const end = this.nowMillis + millis;
    while (timers !== null) {
      const { nextMillis } = decodeFired((await timers.propose(FIRE)).result);
      if (nextMillis === null || nextMillis > end) break;
      this.#moveTo(nextMillis);
    }
    this.#moveTo(end);
  }

  #moveTo(millis: number): void {
    this.#advancedMillis += Math.max(0, millis - this.nowMillis);
  }
}
