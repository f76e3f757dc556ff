/** The logged time of a test cluster. Timeouts and elections must never follow it. */
import { type Clock, type LogService, ScriptoriumError, systemClock } from '../../service.ts';
import { FIRE_TIMERS, FIRED } from '../typed/timers/format.ts';
import { MAX_FIRED_PER_ENTRY } from '../typed/timers/table.ts';

const FIRE = Uint8Array.of(FIRE_TIMERS);
/** Entries at one instant, beyond those that its backlog needs, after which timers are taken to set each other for ever. */
const MAX_CHAIN_ENTRIES = 1000;

export interface Timers extends Pick<LogService, 'propose'> {
  pending(): number;
}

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
  async advance(millis: number, timers: Timers | null): Promise<void> {
    const end = this.nowMillis + millis;
    while (timers !== null) {
      const nextMillis = await fireAllDue(timers);
      if (nextMillis === null || nextMillis > end) break;
      this.#moveTo(nextMillis);
    }
    this.#moveTo(end);
  }

  #moveTo(millis: number): void {
    this.#advancedMillis += Math.max(0, millis - this.nowMillis);
  }
}

/** Resolves with the next due time. */
async function fireAllDue(timers: Timers): Promise<number | null> {
  for (let left = MAX_CHAIN_ENTRIES + timers.pending() / MAX_FIRED_PER_ENTRY; left > 0; left--) {
    const { nowMillis, nextMillis } = FIRED.decode((await timers.propose(FIRE)).result);
    if (nextMillis === null || nextMillis > nowMillis) return nextMillis;
  }
  const message = `timers have set each other without delay for ${MAX_CHAIN_ENTRIES} entries, so time cannot pass; end the chain, or give it a delay`;
  throw new ScriptoriumError('STATE_MACHINE_FAILED', message, { outcome: 'executed' });
}
