/**
 * Schedules the repair of blobs. In each round (repair.ts), a scribe fetches its missing and damaged blobs from the
 * other scribes. A round runs soon after any sign that something is missing. Otherwise the pause between rounds keeps
 * growing.
 */

import type { Alarms } from '../../../base/alarms/alarms.ts';
import { FAILING_REPAIR } from '../../../base/alarms/kinds.ts';
import { pause, systemClock } from '../../../base/clock.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import { assert } from '../../../core/assert.ts';
import type { Piece } from '../../../wire/blob.ts';

/** The shortest pause before a round. It gives the other scribes time to finish storing what this scribe has missed. */
const SOON_MILLIS = 200;
/** The pause doubles with each round, up to this limit. */
const MAX_PAUSE_MILLIS = 10_000;
/** The limit for an idle shard. Each round asks all other scribes, and a disk may have dozens of idle shards. */
const MAX_IDLE_PAUSE_MILLIS = 120_000;
/** After a failed round, the pause is at least as long as that round took, within these bounds. */
const MIN_RETRY_MILLIS = 1000;
const MAX_RETRY_MILLIS = 60_000;
/** The rate limit for fetching: 48 MiB/s. This leaves most of the bandwidth of a disk or a gigabit link for the log. */
const FETCH_BYTES_PER_MILLI = (48 * 1024 * 1024) / 1000;

/**
 * Runs one round, and resolves with the errors that occurred. One blob that fails does not stop work on the others.
 * `isNextSoon` is false if the long pause of an idle shard follows.
 */
type Round = (isNextSoon: boolean) => Promise<readonly unknown[]>;

export class RepairRounds {
  readonly #stopping = new AbortController();
  readonly signal: AbortSignal = this.#stopping.signal;
  readonly #round: Round;
  readonly #alarms: Alarms;
  readonly #isIdle: () => boolean;
  #pauseMillis = SOON_MILLIS;
  #retryAt = 0;
  #isRunning = false;
  #hasFailed = false;
  #cancel = (): void => {};

  /** @param isIdle Is called before each round. If it returns true, the pause after that round may be longer. */
  constructor(alarms: Alarms, round: Round, isIdle = (): boolean => false) {
    this.#isIdle = isIdle;
    this.#round = round;
    this.#alarms = alarms.until(this.signal);
    this.#later();
  }

  /** Brings the next round forward. Call this when a blob may be missing or damaged. */
  soon(): void {
    if (this.#pauseMillis === SOON_MILLIS) return;
    this.#pauseMillis = SOON_MILLIS;
    if (!this.#isRunning) this.#later();
  }

  /**
   * Enforces a rate limit: waits until `bytes / bytesPerMilli` milliseconds have passed after the time `since`. Returns
   * the current time, to be passed as `since` in the next call. Rejects after `stop`.
   */
  async throttle(since: number, bytes: number, bytesPerMilli = FETCH_BYTES_PER_MILLI): Promise<number> {
    const early = since + bytes / bytesPerMilli - systemClock.now();
    if (early >= 1) await pause(early);
    this.signal.throwIfAborted();
    return systemClock.now();
  }

  /** Yields `pieces` no faster than the rate limit for fetching, except while `isUrgent` returns true. */
  async *throttled(pieces: AsyncIterable<Piece>, isUrgent: () => boolean): AsyncGenerator<Piece, void> {
    let since = systemClock.now();
    for await (const piece of pieces) {
      since = await this.throttle(since, isUrgent() ? 0 : piece.data.length);
      yield piece;
    }
  }

  stop(): void {
    this.#stopping.abort(new ScriptoriumError('CLOSED', 'this scribe is stopping'));
    this.#cancel();
  }

  /** Sets the timer for the next round, in place of any earlier timer. */
  #later(): void {
    this.#cancel();
    if (this.signal.aborted) return;
    this.#cancel = systemClock.setTimer(Math.max(this.#pauseMillis, this.#retryAt - systemClock.now()), async () => {
      assert(!this.#isRunning, 'rounds of repair never overlap');
      const since = systemClock.now();
      this.#pauseMillis = Math.min(2 * this.#pauseMillis, this.#isIdle() ? MAX_IDLE_PAUSE_MILLIS : MAX_PAUSE_MILLIS);
      this.#isRunning = true;
      const isNextSoon = this.#pauseMillis <= MAX_PAUSE_MILLIS;
      const [error] = await this.#round(isNextSoon).catch((failure: unknown) => [failure]);
      this.#isRunning = false;
      const now = systemClock.now();
      if (error === undefined) this.#alarms.clear(FAILING_REPAIR);
      else {
        this.#retryAt = now + Math.min(Math.max(now - since, MIN_RETRY_MILLIS), MAX_RETRY_MILLIS);
        // A round can fail harmlessly if a newer snapshot or catalog arrives while it runs. So raise the alarm only if
        // two rounds fail in a row.
        if (this.#hasFailed)
          this.#alarms.raise(FAILING_REPAIR, 'a blob could not be fetched or repaired', { cause: error });
        else this.#pauseMillis = SOON_MILLIS;
      }
      this.#hasFailed = error !== undefined;
      this.#later();
    });
  }
}
