/** Waits for peers, which cannot call this process before they know of it, and says what it waits for. */
import { systemClock } from '../../base/clock.ts';
import type { Logger } from '../../base/log.ts';

const PAUSE_MILLIS = { min: 100, max: 1000, growth: 1.2 };
const REPEAT_MILLIS = 60_000;

export class PeerWaiter {
  readonly signal: AbortSignal;
  /** Says that from now on, progress depends on others. */
  begin: () => void = () => {};
  /** Resolves with the first `begin` or `pause`. */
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

  end(): void {
    this.#why = null;
  }

  /** Pauses longer while the reason stays the same. Rejects with the signal's reason as soon as that is aborted. */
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
    await new Promise<void>((resolve) => {
      const wake = (): void => {
        cancel();
        this.signal.removeEventListener('abort', wake);
        resolve();
      };
      const cancel = systemClock.setTimer(this.#pauseMillis, wake);
      this.signal.addEventListener('abort', wake);
    });
    this.signal.throwIfAborted();
  }
}
