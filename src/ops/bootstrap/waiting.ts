/** Waits for peers, which cannot call this process before they know of it, and says what it waits for. */
import { pause, systemClock } from '../../base/clock.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import type { Logger } from '../../base/log.ts';

const PAUSE_MILLIS = { min: 100, max: 1000, growth: 1.2 };
const REPEAT_MILLIS = 60_000;

export class Waiting {
  readonly #log: Logger;
  readonly #signal: AbortSignal;
  #why: string | null = null;
  #loggedAt = 0;
  #pauseMillis = PAUSE_MILLIS.min;

  constructor(log: Logger, signal: AbortSignal) {
    this.#log = log;
    this.#signal = signal;
  }

  /** The reason for the last pause; null before the first. */
  get why(): string | null {
    return this.#why;
  }

  /** Pauses longer while the reason stays the same. Rejects with ABORTED once the signal is aborted. */
  async pause(why: string): Promise<void> {
    const { min, max, growth } = PAUSE_MILLIS;
    const isNew = why !== this.#why;
    this.#why = why;
    this.#pauseMillis = isNew ? min : Math.min(max, this.#pauseMillis * growth);
    if (isNew || systemClock.now() - this.#loggedAt >= REPEAT_MILLIS) {
      this.#loggedAt = systemClock.now();
      this.#log[isNew ? 'info' : 'warn']({ why }, 'waiting');
    }
    await pause(this.#pauseMillis);
    if (this.#signal.aborted) throw new ScriptoriumError('ABORTED', `stopped while waiting: ${why}`);
  }
}
