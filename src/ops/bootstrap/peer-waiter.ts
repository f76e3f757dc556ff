/**
 * Paces the polling loops of the bootstrap, and logs what they are waiting for. A starting server has to poll, because
 * its peers do not know of it yet and so cannot notify it.
 */
import { systemClock } from '../../base/clock.ts';
import type { Logger } from '../../base/log.ts';

const PAUSE_MILLIS = { min: 100, max: 1000, growth: 1.2 };
/** While the reason for waiting stays the same, it is logged again at this interval, as a warning. */
const REPEAT_MILLIS = 60_000;

export class PeerWaiter {
  readonly signal: AbortSignal;
  /** Call this when the startup begins to depend on other servers. It resolves `begun`. */
  begin: () => void = () => {};
  /**
   * Resolves when the startup first has to wait for other servers, that is, at the first call of `begin` or `pause`.
   * `Servers.start` (embed/by-peers.ts) then returns, and the rest of the startup continues in the background.
   */
  readonly begun = new Promise<void>((resolve) => {
    this.begin = resolve;
  });
  readonly #log: Logger;
  #why: string | null = null;
  #loggedAt = 0;
  #pauseMillis = PAUSE_MILLIS.min;

  constructor(log: Logger, signal: AbortSignal) {
    this.#log = log;
    this.signal = signal;
  }

  /** The reason for the last pause; null before the first, and after `end`. */
  get why(): string | null {
    return this.#why;
  }

  /** Records that the wait is over. */
  end(): void {
    this.#why = null;
  }

  /**
   * Sleeps before the next poll. `why` says what the caller is waiting for. The sleeps grow longer while `why` stays
   * the same. Rejects with the reason of `signal` as soon as the signal is aborted.
   */
  async pause(why: string): Promise<void> {
    this.signal.throwIfAborted();
    this.begin();
    const { min, max, growth } = PAUSE_MILLIS;
    const isNew = why !== this.#why;
    this.#why = why;
    this.#pauseMillis = isNew ? min : Math.min(max, this.#pauseMillis * growth);
    if (isNew || systemClock.now() - this.#loggedAt >= REPEAT_MILLIS) {
      this.#loggedAt = systemClock.now();
      this.#log[isNew ? 'info' : 'warn']({ why }, 'waiting');
    }
    await this.#sleep(this.#pauseMillis);
  }

  /** Records that the wait is over, and sleeps. Rejects with the reason of `signal` as soon as it is aborted. */
  async rest(millis: number): Promise<void> {
    this.signal.throwIfAborted();
    this.end();
    await this.#sleep(millis);
  }

  async #sleep(millis: number): Promise<void> {
    await new Promise<void>((resolve) => {
      const wake = (): void => {
        cancel();
        this.signal.removeEventListener('abort', wake);
        resolve();
      };
      const cancel = systemClock.setTimer(millis, wake);
      this.signal.addEventListener('abort', wake);
    });
    this.signal.throwIfAborted();
  }
}
