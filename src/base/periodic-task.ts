/** Looks at something again and again. The next look comes some time after the last one has ended. */
import { systemClock } from './clock.ts';
import type { Log } from './log.ts';

/** For a look that may fail without harm, as over a peer's status that makes no sense. */
export const warnIn =
  (log: Log) =>
  (error: unknown): void =>
    log.warn({ error: String(error) }, 'a periodic check failed');

export class RepeatedLook {
  readonly #millis: number;
  readonly #look: () => Promise<void>;
  readonly #failed: (error: unknown) => void;
  #cancel: () => void = () => {};
  #isStopped = false;

  /** The first look comes after `millis`. If one rejects, `failed` is called, and the looks go on. */
  constructor(millis: number, look: () => Promise<void>, failed: (error: unknown) => void) {
    this.#millis = millis;
    this.#look = look;
    this.#failed = failed;
    this.#later();
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancel();
  }

  #later(): void {
    this.#cancel = systemClock.setTimer(this.#millis, async () => {
      await this.#look().catch(this.#failed);
      if (!this.#isStopped) this.#later();
    });
  }
}
