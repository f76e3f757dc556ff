/**
 * Keeps the timestamps of log entries close to the real time, even if this worker's clock is wrong. The scribes report
 * their clocks. From those reports, this file derives the earliest and the latest that the real time can be, and passes
 * these bounds to the `LoggedClock`, which stamps the entries. The leader raises an alarm if the log's time is far off.
 */

import type { Alarms } from '../../../base/alarms/alarms.ts';
import { WRONG_LOG_TIME } from '../../../base/alarms/kinds.ts';
import type { Clock } from '../../../base/clock.ts';
import { formatSpan } from '../../../base/format.ts';
import { type LoggedClock, MAX_DELAY_MILLIS } from '../../../base/logged-clock.ts';
import type { WorkerEffects } from '../../../core/effects.ts';
import { type PeerKey, scribeKey } from '../../../core/messages.ts';
import { timeBoundsOf } from '../../../core/quorum.ts';
import type { DriverObserver, WorkerDriver } from '../driver.ts';

export class ScribeClocks implements DriverObserver {
  readonly #clock: Clock;
  readonly #logged: LoggedClock;
  readonly #alarms: Alarms;
  /** For each connected scribe, its wall clock minus this worker's monotonic clock, in milliseconds. */
  readonly #offsets = new Map<PeerKey, number>();
  #core: WorkerDriver['core'] | null = null;

  constructor(clock: Clock, logged: LoggedClock, alarms: Alarms) {
    this.#clock = clock;
    this.#logged = logged;
    this.#alarms = alarms;
  }

  /**
   * Starts passing the bounds on the real time to the `LoggedClock`. This needs the driver, because only the clocks of
   * voting scribes count, and the driver knows which scribes vote.
   */
  follow(driver: WorkerDriver): void {
    if (this.#logged.isOverridden) return;
    this.#core = driver.core;
    driver.observe(this);
    this.#decide();
  }

  /** Records the wall clock time that a scribe has reported. */
  heard(from: PeerKey, wallMillis: number): void {
    this.#offsets.set(from, wallMillis - this.#clock.now());
    this.#decide();
  }

  /** Forgets a scribe's clock when its link closes, because the clock may be changed before the scribe reconnects. */
  linkDown(from: PeerKey): void {
    this.#offsets.delete(from);
  }

  stepped({ changed }: WorkerEffects): void {
    if (changed) this.#decide();
  }

  stopped(): void {
    this.#core = null;
    this.#alarms.clear(WRONG_LOG_TIME);
  }

  #decide(): void {
    if (this.#core === null) return;
    const now = this.#clock.now();
    const own = this.#clock.wallMillis();
    const bounds = timeBoundsOf(this.#core.configuration.configuration, own, (storageUuid) => {
      const offset = this.#offsets.get(scribeKey(storageUuid));
      return offset === undefined ? null : now + offset;
    });
    this.#logged.bound(bounds);
    const ahead = this.#logged.now() - (Number.isFinite(bounds.latest) ? bounds.latest : own);
    if (this.#core.role !== 'leader' || Math.abs(ahead) <= MAX_DELAY_MILLIS) this.#alarms.clear(WRONG_LOG_TIME);
    else this.#alarms.raise(WRONG_LOG_TIME, describe(ahead));
  }
}

const describe = (aheadMillis: number): string =>
  aheadMillis > 0
    ? `the log's time is ${formatSpan(aheadMillis)} ahead of the scribes' clocks`
    : `the log's time may be ${formatSpan(-aheadMillis)} behind, but too few of the scribes' clocks agree to be sure`;
