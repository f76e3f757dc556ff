/**
 * Runs a background task periodically, on the timer that the thread's jobs share (scheduler.ts). The interval is counted
 * from the end of each run, so runs never overlap.
 *
 * Most tasks only look for the consequences of events, such as a write or a lost link, and an idle server has none. Such
 * a task *rests* when it has nothing left to do, and the next event wakes it. The task does not run at each event,
 * because a busy server has thousands in a second. Instead, each event is followed by a run within one interval.
 */
import { type Clock, systemClock } from './clock.ts';
import { schedule } from './scheduler.ts';

/** A resting task still runs this often, because some things change without an event, such as the use of memory. */
export const REST_MILLIS = 10_000;

/** Wakes the resting tasks of one server. */
export class Wakeups {
  readonly #listeners = new Set<() => void>();

  /** Call this when something has happened that a task may have to act on. It is cheap enough for each write. */
  wake(): void {
    if (this.#listeners.size === 0) return;
    for (const listener of this.#listeners) listener();
    this.#listeners.clear();
  }

  /** Calls `listener` at the next event only. Returns a function that cancels the call. */
  once(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }
}

/** Lets a task rest. `isAllowed` must name every condition under which the task has work, or that work waits for REST_MILLIS. */
export interface Rest {
  /** The server's driver calls `wake` for each event, such as a message or a lost link. */
  readonly wakeups: Wakeups;
  /** Called after a successful run. Returns true if the task has nothing to do until the next event. */
  isAllowed(): boolean;
}

interface TaskOptions {
  /** Without this option, the task never rests. */
  readonly rest?: Rest | undefined;
  readonly clock?: Pick<Clock, 'now' | 'setTimer'>;
}

/** Calls a function repeatedly until `stop` is called. */
export class PeriodicTask {
  readonly #millis: number;
  readonly #task: () => Promise<void> | void;
  readonly #failed: (error: unknown) => void;
  readonly #rest: Rest | undefined;
  readonly #clock: Pick<Clock, 'now' | 'setTimer'>;
  #cancel: () => void = () => {};
  #stopListening: (() => void) | undefined;
  /** True if an event has come since the last run began. That run may have missed the event. */
  #isWoken = false;
  #isResting = false;
  #isStopped = false;

  /**
   * Each run starts at most `millis` after the end of the last, and up to half a second sooner, so that the tasks of a
   * thread wake it together. If a run rejects, `failed` gets the error. The runs continue unless `failed` throws.
   */
  constructor(millis: number, task: () => Promise<void>, failed: (error: unknown) => void);
  /** @internal */
  constructor(millis: number, task: () => Promise<void> | void, failed: (error: unknown) => void, options: TaskOptions);
  constructor(
    millis: number,
    task: () => Promise<void> | void,
    failed: (error: unknown) => void,
    { rest, clock = systemClock }: TaskOptions = {},
  ) {
    this.#millis = millis;
    this.#task = task;
    this.#failed = failed;
    this.#rest = rest;
    this.#clock = clock;
    this.#later(false);
  }

  /** Prevents further runs. A run in progress is not interrupted. */
  stop(): void {
    this.#isStopped = true;
    this.#cancel();
    this.#stopListening?.();
  }

  #later(rests: boolean): void {
    if (this.#isStopped) return;
    this.#cancel();
    this.#isResting = rests;
    this.#cancel = schedule(this.#clock, rests ? REST_MILLIS : this.#millis, () => this.#run());
  }

  readonly #wake = (): void => {
    this.#isWoken = true;
    if (this.#isResting) this.#later(false);
  };

  #run(): void {
    this.#isResting = false;
    this.#isWoken = false;
    this.#stopListening = this.#rest?.wakeups.once(this.#wake);
    const succeeded = (): void => this.#later(!this.#isWoken && this.#rest?.isAllowed() === true);
    const failed = (error: unknown): void => {
      this.#failed(error);
      this.#later(false);
    };
    try {
      const running = this.#task();
      if (running === undefined) succeeded();
      else running.then(succeeded).catch(failed);
    } catch (error) {
      failed(error);
    }
  }
}
