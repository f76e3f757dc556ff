/**
 * The clock from which a leader takes the timestamps of log entries.
 *
 * Timestamps fire timers and expire data, which cannot be undone, so one server's wrong clock must not decide them.
 * This clock uses the local time of day only while that time is close to the time that a majority of the scribes
 * report. Otherwise this clock uses the scribes' time.
 *
 * Timestamps never decrease. If the log's timestamps are ahead of the true time, they advance 10 % more slowly until
 * the true time has caught up.
 */
import type { Clock } from './clock.ts';

/**
 * The local time of day is used as long as it is within this distance of the time that the scribes agree on. A correct
 * local clock is the more precise of the two, because the scribes' reports are slightly old when they arrive.
 */
const NEAR_MILLIS = 1000;
/**
 * If this clock seems ahead of the scribes' time by at most this much, it is corrected gradually, because their reports
 * may only have been delayed. If it is further ahead, it is corrected in one step.
 */
export const MAX_DELAY_MILLIS = 10_000;
/** A clock that is ahead runs slower by this fraction. */
const SLEW = 0.1;

/**
 * The range in which the true time lies according to the scribes, in milliseconds since 1970. A majority of their
 * clocks has reached `earliest`, and a majority has not passed `latest`. The bounds are infinite if too few scribes
 * have reported.
 */
interface TimeBounds {
  readonly earliest: number;
  readonly latest: number;
}

export class LoggedClock {
  readonly #clock: Clock;
  /** True if the injected `Clock` alone decides the time, and the scribes are ignored. For tests that move the time. */
  readonly isOverridden: boolean;
  /**
   * The time of day that the scribes agree on, minus the monotonic time `Clock.now`. Adding it to `Clock.now` gives the
   * agreed time at any later moment.
   */
  #offset = Number.NEGATIVE_INFINITY;
  /** An upper limit for `#offset`, from the scribes' last reports: `TimeBounds.latest` minus `Clock.now`. */
  #latestOffset = Number.POSITIVE_INFINITY;
  /** The `Clock.now` of the last call of `bound`. */
  #boundedAt = 0;
  /**
   * Whether `#offset` is in use. Becomes true when a majority of the scribes has reported its time, or when `stamp` is
   * first called.
   */
  #isSet = false;
  /** The latest timestamp in the log. `#loggedAt` is the `Clock.now` at which this worker created or received it. */
  #loggedMillis = Number.NEGATIVE_INFINITY;
  #loggedAt = 0;

  constructor(clock: Clock, isOverridden = false) {
    this.#clock = clock;
    this.isOverridden = isOverridden;
  }

  /**
   * Returns the timestamp that a new entry would get now, in whole milliseconds since 1970. Until the scribes have
   * reported their time, the result relies on the local clock.
   */
  now(): number {
    return Math.floor(this.#read(this.#clock.now()));
  }

  /**
   * Sets a timer on the injected `Clock`. Use it to wait until `now()` reaches some time. A test that moves the
   * injected `Clock` forward then affects both `now()` and the timer.
   */
  readonly setTimer: Clock['setTimer'] = (millis, callback) => this.#clock.setTimer(millis, callback);

  /**
   * Returns the timestamp for a new entry. `atLeastMillis` is the latest timestamp in the log, or 0 if it has none yet.
   */
  stamp(atLeastMillis: number): number {
    // In a new cluster whose scribes have not reported their time, the local clock is the only source.
    if (atLeastMillis === 0 && !this.#isSet) this.observeTimestamp(this.#clock.wallMillis());
    if (atLeastMillis > this.#loggedMillis) this.observeTimestamp(atLeastMillis);
    const at = this.#clock.now();
    this.#isSet = true;
    this.#loggedMillis = this.#read(at);
    this.#loggedAt = at;
    return Math.floor(this.#loggedMillis);
  }

  /** Takes the timestamp of a logged entry as a lower bound for the current time. The entry may be old. */
  observeTimestamp(timestampMillis: number): void {
    const at = this.#clock.now();
    this.#offset = Math.max(this.#offset, Math.min(timestampMillis - at, this.#latestOffset));
    if (timestampMillis <= this.#loggedMillis) return;
    this.#loggedMillis = timestampMillis;
    this.#loggedAt = at;
  }

  /**
   * Moves this clock into the range that the scribes report, by as little as possible. If this clock is ahead by at
   * most MAX_DELAY_MILLIS, it is moved back gradually, over several calls.
   */
  bound({ earliest, latest }: TimeBounds): void {
    const at = this.#clock.now();
    this.#latestOffset = latest - at;
    const ahead = this.#offset - this.#latestOffset;
    if (ahead > 0) this.#offset -= ahead > MAX_DELAY_MILLIS ? ahead : Math.min(ahead, SLEW * (at - this.#boundedAt));
    this.#offset = Math.max(this.#offset, earliest - at);
    this.#boundedAt = at;
    this.#isSet ||= Number.isFinite(earliest);
  }

  #read(at: number): number {
    const own = this.#clock.wallMillis();
    const agreed = at + this.#offset;
    const takesOwn = this.isOverridden || !this.#isSet || Math.abs(own - agreed) <= NEAR_MILLIS;
    return Math.max(takesOwn ? own : agreed, this.#loggedMillis + (1 - SLEW) * (at - this.#loggedAt));
  }
}
