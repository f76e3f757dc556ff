/** Schedules the rounds in which a scribe fetches from its peers what it lacks: soon after a sign of need, and else ever more rarely. */

import type { Alarms } from '../../../base/alarms/alarms.ts';
import { FAILING_REPAIR } from '../../../base/alarms/kinds.ts';
import { pause, systemClock } from '../../../base/clock.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import type { Piece } from '../../../wire/blob.ts';

/** The peers may need a moment to make durable what this scribe has missed. */
const SOON_MILLIS = 200;
/** The pause after a round doubles up to this. */
const MAX_PAUSE_MILLIS = 10_000;
/** After a failed round, the next one waits as long as it took, within these bounds. A full disk stays full for a while. */
const MIN_RETRY_MILLIS = 1000;
const MAX_RETRY_MILLIS = 60_000;
/** Leaves most of a disk and of a gigabit link to the log. */
const FETCH_BYTES_PER_MILLI = (48 * 1024 * 1024) / 1000;

/** Resolves with its errors: what fails does not keep the rest from being done. */
type Round = () => Promise<readonly unknown[]>;

export class RepairRounds {
  readonly #stopping = new AbortController();
  readonly signal: AbortSignal = this.#stopping.signal;
  readonly #round: Round;
  readonly #alarms: Alarms;
  #pauseMillis = SOON_MILLIS;
  #retryAt = 0;
  #isRunning = false;
  #hasFailed = false;
  #cancel = (): void => {};

  constructor(alarms: Alarms, round: Round) {
    this.#round = round;
    this.#alarms = alarms.until(this.signal);
    this.#later();
  }

  /** Call this when something may be missing or damaged. */
  soon(): void {
    if (this.#pauseMillis === SOON_MILLIS) return;
    this.#pauseMillis = SOON_MILLIS;
    if (!this.#isRunning) this.#later();
  }

  /** Waits until `bytes` are within the rate. Returns the time from which the next bytes count. Rejects after `stop`. */
  async throttle(since: number, bytes: number, bytesPerMilli = FETCH_BYTES_PER_MILLI): Promise<number> {
    const early = since + bytes / bytesPerMilli - systemClock.now();
    if (early >= 1) await pause(early);
    this.signal.throwIfAborted();
    return systemClock.now();
  }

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

  #later(): void {
    this.#cancel();
    if (this.signal.aborted) return;
    this.#cancel = systemClock.setTimer(Math.max(this.#pauseMillis, this.#retryAt - systemClock.now()), async () => {
      const since = systemClock.now();
      this.#pauseMillis = Math.min(2 * this.#pauseMillis, MAX_PAUSE_MILLIS);
      this.#isRunning = true;
      const [error] = await this.#round().catch((failure: unknown) => [failure]);
      this.#isRunning = false;
      const now = systemClock.now();
      if (error === undefined) this.#alarms.clear(FAILING_REPAIR);
      else {
        this.#retryAt = now + Math.min(Math.max(now - since, MIN_RETRY_MILLIS), MAX_RETRY_MILLIS);
        // A first failure may be a race with a newer snapshot or catalog, so the next round decides.
        if (this.#hasFailed)
          this.#alarms.raise(FAILING_REPAIR, 'a blob could not be fetched or repaired', { cause: error });
        else this.#pauseMillis = SOON_MILLIS;
      }
      this.#hasFailed = error !== undefined;
      this.#later();
    });
  }
}
