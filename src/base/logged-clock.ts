/**
 * The clock for the timestamps of log entries. It runs by elapsed time, and only a majority of the scribes' clocks sets it:
 * a jump fires timers and expires data, which cannot be undone. Timestamps never go back; while they are ahead, they run slower.
 */
import type { Clock } from './clock.ts';

/** What scribes tell is late by its way here. So this machine's clock gives the exact time, while it is so near to theirs. */
const NEAR_MILLIS = 1000;
/** A time that seems to have gone back by less than this may only have been long on its way. */
export const MAX_DELAY_MILLIS = 10_000;
/** A clock that is ahead loses this share of the elapsed time. */
const SLEW = 0.1;

/** A majority of clocks has reached `earliest`, and a majority has not passed `latest`. Infinite if too few are heard. */
interface TimeBounds {
  readonly earliest: number;
  readonly latest: number;
}

/** An offset is a time of day less `Clock.now`, so it stays the same while time passes. */
export class LoggedClock {
  readonly #clock: Clock;
  /** If true, `clock` alone decides. For tests that move the time. */
  readonly isOverridden: boolean;
  #offset = Number.NEGATIVE_INFINITY;
  #latestOffset = Number.POSITIVE_INFINITY;
  #boundedAt = 0;
  /** False until a majority was heard or an entry was stamped. */
  #isSet = false;
  /** The latest timestamp in the log, and the `Clock.now` at which it came. */
  #loggedMillis = Number.NEGATIVE_INFINITY;
  #loggedAt = 0;

  constructor(clock: Clock, isOverridden = false) {
    this.#clock = clock;
    this.isOverridden = isOverridden;
  }

  /** The timestamp that a new entry would get now, in whole milliseconds since 1970. A guess until the clock is set. */
  now(): number {
    return Math.floor(this.#read(this.#clock.now()));
  }

  /** A timer for whoever waits for a logged time. If a test moves the time, it fires early. */
  readonly setTimer: Clock['setTimer'] = (millis, callback) => this.#clock.setTimer(millis, callback);

  /** Returns the timestamp for a new entry. `atLeastMillis` is the latest timestamp in the log, or 0 if it has none yet. */
  stamp(atLeastMillis: number): number {
    // A new cluster whose scribes tell no time has only this clock to begin with.
    if (atLeastMillis === 0 && !this.#isSet) this.heard(this.#clock.wallMillis());
    if (atLeastMillis > this.#loggedMillis) this.heard(atLeastMillis);
    const at = this.#clock.now();
    this.#isSet = true;
    this.#loggedMillis = this.#read(at);
    this.#loggedAt = at;
    return Math.floor(this.#loggedMillis);
  }

  /** Takes in the timestamp of another worker's entry. The entry may be old, so it is at least that late now. */
  heard(timestampMillis: number): void {
    const at = this.#clock.now();
    this.#offset = Math.max(this.#offset, Math.min(timestampMillis - at, this.#latestOffset));
    if (timestampMillis <= this.#loggedMillis) return;
    this.#loggedMillis = timestampMillis;
    this.#loggedAt = at;
  }

  /** Moves this clock as little as it takes to lie within what the scribes say now. */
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
