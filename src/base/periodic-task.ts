/** Runs an asynchronous task periodically. The interval is counted from the end of each run, so runs never overlap. */
import { systemClock } from './clock.ts';

/** Calls a function repeatedly until `stop` is called. */
export class PeriodicTask {
  readonly #millis: number;
  readonly #task: () => Promise<void>;
  readonly #failed: (error: unknown) => void;
  #cancel: () => void = () => {};
  #isStopped = false;

  /** The first run starts after `millis`. If a run rejects, `failed` gets the error, and the runs continue. */
  constructor(millis: number, task: () => Promise<void>, failed: (error: unknown) => void) {
    this.#millis = millis;
    this.#task = task;
    this.#failed = failed;
    this.#later();
  }

  /** Prevents further runs. A run in progress is not interrupted. */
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
