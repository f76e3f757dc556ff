/** Runs a task of `whileLeader`: once in each term in which this node leads, and never twice at a time. */
import { setMaxListeners } from 'node:events';
import { setTimeout } from 'node:timers/promises';
import { onAbort } from '../base/abort.ts';
import { systemClock } from '../base/clock.ts';

const FIRST_PAUSE_MILLIS = 100;
const LONGEST_PAUSE_MILLIS = 10_000;
const LINGER_MILLIS = 10_000;
const LINGERS = 'it goes on although its signal is aborted, and is not called again before it has ended';

export class LeaderTask {
  readonly #task: (signal: AbortSignal, term: number) => unknown;
  readonly #report: (error: unknown) => void;
  #current: { readonly term: number; readonly controller: AbortController } | null = null;
  #running: Promise<void> = Promise.resolve();

  constructor(task: (signal: AbortSignal, term: number) => unknown, report: (error: unknown) => void) {
    this.#task = task;
    this.#report = report;
  }

  /** `term`: null if this node does not lead. */
  lead(term: number | null): void {
    if (term === this.#current?.term) return;
    const before = this.#current;
    const current = term === null ? null : { term, controller: new AbortController() };
    this.#current = current;
    if (current !== null) this.#running = this.#running.then(() => this.#run(current.controller.signal, current.term));
    before?.controller.abort();
  }

  /** Resolves when the last run has ended. */
  end(): Promise<void> {
    this.lead(null);
    return this.#running;
  }

  async #run(signal: AbortSignal, term: number): Promise<void> {
    // After a blocked event loop, the end of this term may be among the messages that are still unread.
    await new Promise<void>((resolve) => systemClock.soon(resolve));
    setMaxListeners(0, signal); // the task may give it to any number of calls
    for (let millis = FIRST_PAUSE_MILLIS; !signal.aborted; millis = Math.min(2 * millis, LONGEST_PAUSE_MILLIS)) {
      try {
        await this.#call(signal, term);
        return;
      } catch (error) {
        if (signal.aborted) return; // whatever was given the signal throws now
        this.#report(error);
      }
      await setTimeout(millis, null, { signal }).catch(() => {});
    }
  }

  /** A task that ignores its signal works beside that of the next leader. One that hangs leaves later terms without any. */
  async #call(signal: AbortSignal, term: number): Promise<void> {
    const task = this.#task;
    let reminder: NodeJS.Timeout | undefined;
    const cancel = onAbort(signal, () => {
      reminder = setInterval(() => this.#report(LINGERS), LINGER_MILLIS).unref();
    });
    try {
      await task(signal, term);
    } finally {
      cancel();
      clearInterval(reminder);
    }
  }
}
