/** Runs a task of `whileLeader`: once in each term in which this node leads, and never twice at a time. */
import { setMaxListeners } from 'node:events';
import { setTimeout } from 'node:timers/promises';
import { systemClock } from '../base/clock.ts';

const FIRST_PAUSE_MILLIS = 100;
const LONGEST_PAUSE_MILLIS = 10_000;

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
    const task = this.#task;
    for (let millis = FIRST_PAUSE_MILLIS; !signal.aborted; millis = Math.min(2 * millis, LONGEST_PAUSE_MILLIS)) {
      try {
        await task(signal, term);
        return;
      } catch (error) {
        if (signal.aborted) return; // whatever was given the signal throws now
        this.#report(error);
      }
      await setTimeout(millis, null, { signal }).catch(() => {});
    }
  }
}
