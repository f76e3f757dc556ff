/**
 * The load generator: makes the load of all measurements. In a closed loop, each caller waits for its answer before the
 * next call. In an open loop, calls are made at a fixed rate. Failed calls are counted but never retried: a retry would
 * hide the failure, and could write an entry twice if the outcome of the first call is unknown.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import { mean } from '../../base/statistics.ts';
import { type Recorded, Recorder } from './recorder.ts';

/** What is measured. */
export interface Target<Answer> {
  /**
   * Returns a function that makes one call with the entries from the sequence number `first` on. It is called again only
   * after its promise has settled, so it can reuse memory. A failed call rejects with a ScriptoriumError.
   * `dueMillis`: when the call was due, in milliseconds of `performance.now()`.
   */
  caller(): (first: number, dueMillis: number) => Promise<Answer>;
  /** Called with each answer. Throws a ScriptoriumError if the call has failed. */
  acknowledged(answer: Answer, first: number): void;
}

export interface LoadOptions {
  /** Number of callers: the calls in flight at any time, or with `rate` the most of them. */
  readonly outstanding: number;
  /** Entries per second of an open loop; null for a closed loop. */
  readonly rate: number | null;
  /** Number of entries in each call. */
  readonly batch: number;
  /** How long to measure. The last second may be a part of one. */
  readonly seconds: number;
  /** The longest time in seconds for the load before the measurement. It ends when the throughput is steady. */
  readonly warmupSeconds: number;
  /** How long to wait, after the measured time, for calls that are still open. Default 15 s: longer than a client waits. */
  readonly timeoutSeconds?: number;
  /** Called when the warm-up ends and the measurement starts. */
  readonly onStart?: () => void;
  /** Called when it ends, before open calls are awaited. */
  readonly onEnd?: () => void;
  /** Called once a second with the results so far. */
  readonly onProgress?: (recorder: Recorder, seconds: number) => void;
  /** Aborting ends the load early and keeps the results so far. During the warm-up, the run fails with ABORTED. */
  readonly signal?: AbortSignal;
}

/** For loads that a tool chooses. Leaders refuse synthetic load when twice as much waits. */
export const MAX_BYTES_IN_FLIGHT = 16 * 1024 * 1024;

/** Milliseconds that a caller pauses after a failed call, so that it does not flood an overloaded system. */
const AFTER_FAILURE_MILLIS = 5;

const TIMEOUT_SECONDS = 15;

const STEADY_WINDOW_MILLIS = 500;
const STEADY_WINDOWS = 4;
/** The throughput is steady if the last windows differ from their mean by at most this part of it. */
const STEADY_DIFFERENCE = 0.05;

const NOTHING = Number.NaN;

const TICK_MILLIS = 1;
/** A timer may fire this late on an idle machine. A call that it delays by less counts as made in time. */
const TIMER_SLACK_MILLIS = 2;

/** Makes one call at a time. Its functions are made once: a closure or an `await` for each call would cost as much as the call. */
interface Caller<Answer> {
  readonly call: ReturnType<Target<Answer>['caller']>;
  readonly answered: (answer: Answer) => void;
  readonly failed: (error: unknown) => void;
  first: number;
  /** NOTHING while it has no open call. */
  dueMillis: number;
  sentMillis: number;
}

class Load<Answer> {
  readonly #target: Target<Answer>;
  readonly #options: LoadOptions;
  readonly #callers: Caller<Answer>[] = [];
  readonly #idle: Caller<Answer>[] = [];
  /** Between two calls of an open loop; 0 in a closed one. */
  readonly #intervalMillis: number;
  /** Aborted with null when the last call has ended, or with an exception: that is a bug, not a failed call. */
  readonly #over = new AbortController();
  #recorder = new Recorder(performance.now());
  #dueMillis = performance.now();
  #sequence = 0;
  #stopped = false;

  constructor(target: Target<Answer>, options: LoadOptions) {
    this.#target = target;
    this.#options = options;
    this.#intervalMillis = options.rate === null ? 0 : (1000 * options.batch) / options.rate;
  }

  /**
   * Resolves when the time is over and every open call has ended. After an abort, open calls are not awaited: their
   * waiting time so far is recorded. A call that hangs for longer than anybody's patience counts as failed.
   */
  async run(): Promise<Recorded> {
    const { rate, onEnd, timeoutSeconds = TIMEOUT_SECONDS } = this.#options;
    const ticks = rate === null ? undefined : setInterval(() => this.#makeCalls(performance.now()), TICK_MILLIS);
    this.#makeCalls(performance.now());
    await this.#keepTime().finally(() => {
      this.#stopped = true;
      clearInterval(ticks);
    });
    const end = performance.now();
    this.#recorder.end(end);
    onEnd?.();
    const isTimedOut = this.#idle.length < this.#callers.length && (await this.#pause(timeoutSeconds * 1000));
    const now = performance.now();
    for (const { dueMillis, sentMillis } of this.#callers) {
      if (Number.isNaN(dueMillis)) continue;
      this.#recorder.wait(dueMillis, sentMillis, now);
      if (isTimedOut) this.#recorder.fail('DEADLINE_EXCEEDED');
    }
    const calls = Math.ceil(TICK_MILLIS / this.#intervalMillis); // one by one, billions would take minutes
    // What was due in the last moment would have been made by the next tick.
    for (
      let due = this.#dueMillis;
      rate !== null && due < end - TIMER_SLACK_MILLIS;
      due += calls * this.#intervalMillis
    )
      this.#recorder.missed(due, now, calls);
    return this.#recorder.finish();
  }

  async #keepTime(): Promise<void> {
    const { seconds, onProgress } = this.#options;
    await this.#warmUp();
    this.#options.onStart?.();
    const start = performance.now();
    this.#recorder = new Recorder(start);
    this.#dueMillis = Math.max(this.#dueMillis, start); // what the warm-up has not got to is not measured
    for (let second = 0; second < seconds; ) {
      second = Math.min(second + 1, seconds);
      const end = start + second * 1000;
      // A timer can fire a little early. Then the second would not be over yet, and the last one would be missing.
      while (performance.now() < end) if (!(await this.#pause(end - performance.now()))) return;
      this.#recorder.passed(performance.now());
      onProgress?.(this.#recorder, second);
    }
  }

  async #warmUp(): Promise<void> {
    const end = performance.now() + this.#options.warmupSeconds * 1000;
    const windows: number[] = [];
    while (performance.now() < end && !isSteady(windows)) {
      const before = this.#recorder.acknowledged;
      if (!(await this.#pause(Math.min(STEADY_WINDOW_MILLIS, end - performance.now()))))
        throw new ScriptoriumError('ABORTED', 'told to stop before the load was measured: there is no report');
      windows.push(this.#recorder.acknowledged - before);
    }
  }

  /** Waits `millis` milliseconds. Returns false if the load was aborted or is over before the end. */
  async #pause(millis: number): Promise<boolean> {
    const over = this.#over.signal;
    const signal = AbortSignal.any([over, this.#options.signal ?? over]);
    const hasWaited = await delay(millis, true, { signal }).catch(() => false);
    if (over.reason) throw over.reason;
    return hasWaited;
  }

  /** Makes the calls that are due, as far as there are callers. The clock is read once for all of them. */
  #makeCalls(now: number): void {
    const { outstanding, batch } = this.#options;
    while (this.#dueMillis <= now && (this.#idle.length > 0 || this.#callers.length < outstanding)) {
      const caller = this.#idle.pop() ?? this.#addCaller();
      const isLate = this.#intervalMillis > 0 && now - this.#dueMillis >= TIMER_SLACK_MILLIS;
      caller.first = this.#sequence;
      caller.dueMillis = isLate ? this.#dueMillis : now;
      caller.sentMillis = now;
      this.#sequence += batch;
      this.#dueMillis += this.#intervalMillis;
      try {
        caller.call(caller.first, caller.dueMillis).then(caller.answered, caller.failed);
      } catch (error) {
        caller.failed(error);
      }
    }
  }

  #addCaller(): Caller<Answer> {
    const caller: Caller<Answer> = {
      call: this.#target.caller(),
      first: 0,
      dueMillis: NOTHING,
      sentMillis: NOTHING,
      answered: (answer) => {
        try {
          this.#target.acknowledged(answer, caller.first);
        } catch (error) {
          return caller.failed(error);
        }
        const now = performance.now();
        this.#recorder.acknowledge(this.#options.batch, caller.dueMillis, caller.sentMillis, now);
        this.#release(caller, now);
      },
      failed: (error) => {
        if (!isScriptoriumError(error)) return this.#over.abort(error);
        if (error.outcome === 'unknown') this.#recorder.wait(caller.dueMillis, caller.sentMillis, performance.now());
        this.#recorder.fail(error.code);
        caller.dueMillis = NOTHING;
        setTimeout(() => this.#release(caller, performance.now()), AFTER_FAILURE_MILLIS);
      },
    };
    this.#callers.push(caller);
    return caller;
  }

  #release(caller: Caller<Answer>, now: number): void {
    caller.dueMillis = NOTHING;
    this.#idle.push(caller);
    if (!this.#stopped) this.#makeCalls(now);
    else if (this.#idle.length === this.#callers.length) this.#over.abort(null);
  }
}

function isSteady(windows: readonly number[]): boolean {
  const last = windows.slice(-STEADY_WINDOWS);
  const level = mean(last);
  return last.length === STEADY_WINDOWS && last.every((count) => Math.abs(count - level) <= STEADY_DIFFERENCE * level);
}

export const runLoad = <Answer>(target: Target<Answer>, options: LoadOptions): Promise<Recorded> =>
  new Load(target, options).run();
