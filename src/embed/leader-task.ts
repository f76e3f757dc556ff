/**
 * Runs a task that the application has passed to `node.whileLeader`. The task is called in each term in which this node
 * leads, and is retried with a growing pause if it throws. A call never starts before the previous call has ended.
 */
import { setMaxListeners } from 'node:events';
import { setTimeout } from 'node:timers/promises';
import { onAbort } from '../base/abort.ts';
import { systemClock } from '../base/clock.ts';

const FIRST_PAUSE_MILLIS = 100;
const LONGEST_PAUSE_MILLIS = 10_000;
/** If a task keeps running after its signal was aborted, an error is reported at this interval until the task ends. */
const LINGER_MILLIS = 10_000;
const LINGERS = 'the task is still running although its signal is aborted; it will not be called again until it ends';

export class LeaderTask {
  readonly #task: (signal: AbortSignal, term: number) => unknown;
  readonly #report: (error: unknown) => void;
  #current: { readonly term: number; readonly controller: AbortController } | null = null;
  #running: Promise<void> = Promise.resolve();

  constructor(task: (signal: AbortSignal, term: number) => unknown, report: (error: unknown) => void) {
    this.#task = task;
    this.#report = report;
  }

  /** Sets the term in which this node leads, or null if it does not lead. A change aborts the task of the old term. */
  lead(term: number | null): void {
    if (term === this.#current?.term) return;
    const before = this.#current;
    const current = term === null ? null : { term, controller: new AbortController() };
    this.#current = current;
    if (current !== null) this.#running = this.#running.then(() => this.#run(current.controller.signal, current.term));
    before?.controller.abort();
  }

  /** Aborts the task, and resolves when its last call has ended. */
  end(): Promise<void> {
    this.lead(null);
    return this.#running;
  }

  async #run(signal: AbortSignal, term: number): Promise<void> {
    // Let pending messages arrive first. If the event loop was blocked, one of them may say that this term has ended.
    await new Promise<void>((resolve) => systemClock.soon(resolve));
    setMaxListeners(0, signal); // the task may pass the signal to any number of calls
    for (let millis = FIRST_PAUSE_MILLIS; !signal.aborted; millis = Math.min(2 * millis, LONGEST_PAUSE_MILLIS)) {
      try {
        await this.#call(signal, term);
        return;
      } catch (error) {
        if (signal.aborted) return; // errors are expected after an abort, so they are not reported
        this.#report(error);
      }
      await setTimeout(millis, null, { signal }).catch(() => {});
    }
  }

  /**
   * Calls the task, and reports an error if the task keeps running after an abort. Such a task is harmful in two ways:
   * - It may overlap with the same task on the new leader.
   * - Until it ends, this node cannot call the task again, even if the node leads in a later term.
   */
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
