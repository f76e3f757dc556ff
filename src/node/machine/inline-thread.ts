/**
 * Runs a built-in state machine in the worker's own thread, in place of a `MachineThread`. That spares each command the
 * two wake-ups of a trip to another thread. No code of a user may run here, because nothing can interrupt it.
 *
 * The thread also sends heartbeats, and may run a scribe. So the event loop gets a turn after every few milliseconds of
 * tasks, and a restore or a code upgrade works in slices. A failed assertion in the state machine ends only the machine.
 */
import { systemClock } from '../../base/clock.ts';
import { runSliced, SLICE_MILLIS } from '../../base/steps.ts';
import { withOwnFailures } from '../../core/assert.ts';
import { collectBlocks } from './block-feed.ts';
import { Executor, isLong, type LongTask } from './executor.ts';
import { hasCopies, type MachineThreadOptions, type TaskQueue } from './machine-thread.ts';
import type { Task } from './tasks.ts';

export class InlineThread implements TaskQueue {
  readonly #options: MachineThreadOptions;
  /** Null once the state machine has ended. */
  #executor: Executor | null;
  readonly #messages: unknown[] = [];
  #isScheduled = false;
  /** True during a restore, for which all later tasks wait. */
  #isRestoring = false;
  /** The time spent on tasks since the event loop was last given a turn. */
  #workedMillis = 0;

  constructor(options: MachineThreadOptions) {
    this.#options = options;
    this.#executor = new Executor({
      loading: (load) => load(),
      blocksOf: collectBlocks,
      finish: (steps, paused) =>
        runSliced({ next: () => withOwnFailures(this.terminate, () => steps.next()) }, () => {
          if (this.#executor === null) throw new Error('the state machine has ended');
          paused();
        }),
    });
  }

  post(message: unknown): void {
    this.#options.gauge.publishHostUse(hasCopies());
    this.#messages.push(message);
    this.#schedule();
  }

  /** A waiting task keeps the process alive by itself. */
  keepAlive(): void {}

  readonly terminate = (cause: unknown): void => {
    if (this.#executor === null) return;
    // The state machine's code may run on for a moment, but the host must blame the task that is running now.
    this.#executor.crashLocation.detach();
    void this.stop();
    systemClock.afterThis(() => this.#options.died(cause));
  };

  async stop(): Promise<void> {
    this.#executor?.close();
    this.#executor = null;
    this.#messages.length = 0;
  }

  #schedule(): void {
    if (this.#isScheduled || this.#isRestoring || this.#messages.length === 0) return;
    this.#isScheduled = true;
    if (this.#workedMillis < SLICE_MILLIS) systemClock.afterThis(this.#executeNext);
    else {
      this.#workedMillis = 0;
      systemClock.soon(this.#executeNext);
    }
  }

  readonly #executeNext = (): void => {
    this.#isScheduled = false;
    const executor = this.#executor;
    if (executor === null) return;
    const since = systemClock.now();
    const task = this.#guarded(() => executor.taskOf(this.#messages.shift()));
    if (task !== undefined && isLong(task)) void this.#executeLong(executor, task);
    else if (task !== undefined) this.#execute(executor, task);
    this.#workedMillis += systemClock.now() - since;
    this.#schedule();
  };

  #execute(executor: Executor, task: Task): void {
    const reply = this.#guarded(() => executor.execute(task));
    if (reply === undefined) return;
    this.#options.replied(reply);
    // The callers of this task get their answers first.
    void Promise.resolve().then(() => this.#executor !== null && this.#guarded(() => executor.replied(task)));
  }

  async #executeLong(executor: Executor, task: LongTask): Promise<void> {
    this.#isRestoring = task.kind === 'restore';
    const reply = await executor.executeLong(task).catch((error: unknown) => ({ error }));
    this.#isRestoring = false;
    if (this.#executor === null) return executor.close();
    this.#options.replied(reply);
    this.#schedule();
  }

  /** Runs code of the state machine. Returns undefined if the machine has ended in it. */
  #guarded<Result>(work: () => Result): Result | undefined {
    try {
      const result = withOwnFailures(this.terminate, work);
      return this.#executor === null ? undefined : result;
    } catch (error) {
      this.terminate(error);
      return undefined;
    }
  }
}
