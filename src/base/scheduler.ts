/**
 * Lets the background jobs of a thread share one timer. A job that runs once a second costs little, but waking a thread
 * for it costs a lot, and a node has dozens of such jobs for each shard. So the scheduler moves each job's time to an
 * earlier point on a grid, where it meets the times of the other jobs. No job runs later than it has asked for.
 *
 * Each thread's grid begins with its first job. The threads of 64 shards therefore do not all wake at the same moment.
 */
import type { Clock } from './clock.ts';

type Timers = Pick<Clock, 'now' | 'setTimer'>;

/**
 * A wait uses the coarsest of these grids that shortens a repeated wait by at most a tenth. Each is a multiple of the next.
 * A wait that fits no grid gets a timer of its own.
 */
const GRIDS_MILLIS = [500, 100];
/** Longer waits are rare, so they gain nothing from a grid. */
const MAX_SHARED_MILLIS = 3_600_000;
/** Node.js may fire a timer this much too early. */
const EARLY_MILLIS = 2;

class Scheduler {
  readonly #clock: Timers;
  readonly #origin: number;
  /** The jobs that wait, by their point on the grid. All times in this class are counted from `#origin`. */
  readonly #due = new Map<number, Set<() => void>>();
  /** The last point whose jobs have run. A timer may fire a little early, so the clock may not have reached it yet. */
  #reached = 0;
  #armedFor = Number.POSITIVE_INFINITY;
  #cancel = (): void => {};

  constructor(clock: Timers) {
    this.#clock = clock;
    this.#origin = clock.now();
  }

  add(millis: number, gridMillis: number, callback: () => void): () => void {
    const now = Math.max(this.#reached, this.#clock.now() - this.#origin);
    const at = Math.floor((now + millis) / gridMillis) * gridMillis;
    const jobs = this.#due.get(at) ?? new Set();
    const job = (): void => callback(); // Each job has its own identity, even if a callback is added twice.
    this.#due.set(at, jobs.add(job));
    if (at < this.#armedFor) this.#arm();
    return () => {
      if (!jobs.delete(job) || jobs.size > 0) return;
      this.#due.delete(at);
      if (at === this.#armedFor) this.#arm();
    };
  }

  /** Sets the timer for the earliest point. Without jobs there is no timer, so that the thread can end. */
  #arm(): void {
    this.#cancel();
    const at = Math.min(...this.#due.keys());
    this.#armedFor = at;
    if (this.#due.size === 0) return;
    this.#cancel = this.#clock.setTimer(Math.max(0, this.#origin + at - this.#clock.now()), () => this.#run(at));
  }

  /** If a job throws, its error is uncaught. The jobs after it stay due, and the next timer runs them. */
  #run(at: number): void {
    const jobs = this.#due.get(at)!;
    // A test's fake timers fire long before their time, which must not delay every later job.
    this.#reached = Math.min(at, this.#clock.now() - this.#origin + EARLY_MILLIS);
    try {
      for (const job of jobs) {
        jobs.delete(job);
        job();
      }
    } finally {
      if (jobs.size === 0) this.#due.delete(at);
      this.#arm();
    }
  }
}

/** A thread has one system clock, and so one scheduler. A test or a simulator may bring further clocks. */
const schedulers = new WeakMap<Timers, Scheduler>();

/**
 * Calls `callback` once, after at most `millis`, and returns a function that cancels the call. The call may come up to
 * half a second early, so use this for work that recurs, and never for a timeout. A callback that schedules itself again
 * keeps its interval, if that is a multiple of its grid.
 */
export function schedule(clock: Timers, millis: number, callback: () => void): () => void {
  const gridMillis = GRIDS_MILLIS.find((grid) => grid <= millis && millis % grid <= millis / 10);
  if (gridMillis === undefined || millis > MAX_SHARED_MILLIS) return clock.setTimer(millis, callback);
  const scheduler = schedulers.get(clock) ?? new Scheduler(clock);
  schedulers.set(clock, scheduler);
  return scheduler.add(millis, gridMillis, callback);
}
