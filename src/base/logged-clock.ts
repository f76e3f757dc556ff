/**
 * The clock for the timestamps of log entries. It follows the system clock but never goes back: while it is ahead, it
 * runs slower. It ignores a far jump ahead while the cluster runs, because timers would fire and data expire too early.
 */
import type { Clock } from './clock.ts';
import type { Logger } from './log.ts';

/** A system clock that is ahead of the log's timestamps by at most this many milliseconds is always trusted. */
const LEAP_MILLIS = 60_000;
/** Maximum jump of the log's timestamps after a start, in milliseconds: the cluster may have been down for a year. */
const MAX_GAP_MILLIS = 366 * 24 * 3_600_000;
/** A time before this date comes from a machine whose clock was never set. */
const FIRST_CREDIBLE_MILLIS = Date.UTC(2020);
/** If the log's clock is ahead of the system clock, slow it to this fraction of real time until both are equal. */
const SLOWER = 0.9;
/** Log entries are live, not replayed, if their timestamps advance as fast as real time (±5 %) for this many ms. */
const SAMPLE_MILLIS = 5000;
const JITTER = 0.05;

/** A timestamp from the log, and the monotonic time (`Clock.now`) at which it was current. */
interface Reading {
  readonly logged: number;
  readonly at: number;
}

export class LoggedClock {
  readonly #clock: Clock;
  readonly #log: Logger;
  #latest: Reading | null = null;
  #sample: Reading | null = null;
  /** True once this process has seen the timestamp of a new entry. After a start, old entries are replayed first. */
  #isLive = false;
  #refusing = false;

  constructor(clock: Clock, log: Logger) {
    this.#clock = clock;
    this.#log = log;
  }

  /** The timestamp that a new entry would get now, in whole milliseconds since 1970. */
  now(): number {
    return Math.floor(this.#read().logged);
  }

  /** A timer for whoever waits for a logged time. If a test moves the time, it fires early. */
  readonly setTimer: Clock['setTimer'] = (millis, callback) => this.#clock.setTimer(millis, callback);

  /** Returns the timestamp for a new entry. `atLeastMillis` is the latest timestamp in the log. */
  stamp(atLeastMillis: number): number {
    const { logged, at, refused } = this.#read();
    if (refused && !this.#refusing) {
      const times = { clock: dateOf(this.#clock.wallMillis()), logged: dateOf(logged) };
      this.#log.error(
        times,
        'the clock of this machine is far ahead of the log: set it right; logged time follows elapsed time',
      );
    }
    this.#refusing = refused;
    this.#latest = { logged: Math.max(atLeastMillis, logged), at };
    this.#isLive = true;
    return Math.floor(this.#latest.logged);
  }

  /** Moves this clock forward to the timestamp of a log entry from another worker, if that timestamp is later. */
  heard(timestampMillis: number): void {
    const at = this.#clock.now();
    const sample = this.#sample ?? { logged: timestampMillis, at };
    const passed = at - sample.at;
    if (this.#sample === null || passed >= SAMPLE_MILLIS) {
      if (passed > 0 && Math.abs(timestampMillis - sample.logged - passed) <= JITTER * passed) this.#isLive = true;
      this.#sample = { logged: timestampMillis, at };
    }
    if (this.#latest === null || timestampMillis > this.#latest.logged + at - this.#latest.at)
      this.#latest = { logged: timestampMillis, at };
  }

  #read(): Reading & { readonly refused: boolean } {
    const at = this.#clock.now();
    const wall = this.#clock.wallMillis();
    if (this.#latest === null) return { logged: wall, at, refused: false };
    const elapsed = at - this.#latest.at;
    const logged = this.#latest.logged + elapsed;
    const gap = wall - logged;
    if (gap < 0) return { logged: Math.max(wall, this.#latest.logged + SLOWER * elapsed), at, refused: false };
    const mayHaveStoodStill = !this.#isLive && (gap <= MAX_GAP_MILLIS || logged < FIRST_CREDIBLE_MILLIS);
    return gap <= LEAP_MILLIS || mayHaveStoodStill
      ? { logged: wall, at, refused: false }
      : { logged, at, refused: true };
  }
}

const dateOf = (millis: number): string => new Date(millis).toISOString();
