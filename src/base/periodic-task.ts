/** Runs a task periodically. The next run comes some time after the last one has ended. */
import { systemClock } from './clock.ts';

/** Calls a function again and again until `stop`, with a pause after each call has ended. */
export class PeriodicTask {
  readonly #millis: number;
  readonly #task: () => Promise<void>;
  readonly #failed: (error: unknown) => void;
  #cancel: () => void = () => {};
  #isStopped = false;

  /** The first look comes after `millis`. If one rejects, `failed` is called, and the looks go on. */
  constructor(millis: number, task: () => Promise<void>, failed: (error: unknown) => void) {
    this.#millis = millis;
    this.#task = task;
    this.#failed = failed;
    this.#later();
  }

  /** Starts no further call. One that is running goes on. */
  stop(): void {
    this.#isStopped = true;
    this.#cancel();
  }

  #later(): void {
    this.#cancel = systemClock.setTimer(this.#millis, async () => {
      await this.#task().catch(this.#failed);
      if (!this.#isStopped) this.#later();
    });
  }
}
