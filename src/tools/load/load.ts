/**
 * The load generator that `bench`, `tune` and `stress` use. A load is a stream of calls, each with one or more entries.
 * In a closed loop, a fixed number of callers each wait for an answer before making the next call. In an open loop,
 * calls are due at a fixed rate, however long the answers take.
 *
 * Failed calls are counted but never retried. A retry would hide the failure, and could write an entry twice if the
 * outcome of the first call is unknown.
 *
 * In this folder, subject.ts defines the system under test, workload.ts creates the entries, and recorder.ts records
 * the latencies. readback.ts looks for acknowledged entries on the disks. hardware.ts and utilization.ts describe the
 * machines, and how much of them a load used.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import { mean } from '../../base/statistics.ts';
import { type Recorded, Recorder } from './recorder.ts';

/** Makes the calls of a load to the system under test. */
export interface Target<Answer> {
  /**
   * Creates a caller: a function that makes one call, whose entries have sequence numbers starting at `first`.
   * `dueMillis` is the time of `performance.now()` at which the call was due. A failed call rejects with a
   * ScriptoriumError. A caller is not used again until its promise has settled, so it can reuse its buffers.
   */
  caller(): (first: number, dueMillis: number) => Promise<Answer>;
  /** Called with each answer. Throws a ScriptoriumError if the answer shows that the call failed. */
  acknowledged(answer: Answer, first: number): void;
}

export interface LoadOptions {
  /** The number of calls in flight in a closed loop. In an open loop, the maximum number. */
  readonly queueDepth: number;
  /** Entries per second of an open loop; null for a closed loop. */
  readonly rate: number | null;
  /** Number of entries in each call. */
  readonly batch: number;
  /** How long to measure. Need not be an integer. With Infinity, the load runs until `signal` is aborted. */
  readonly seconds: number;
  /** The maximum duration of the unmeasured warm-up. The warm-up ends earlier once the throughput is steady. */
  readonly warmupSeconds: number;
  /** How long to wait for unanswered calls after the measurement. The default, 15 s, exceeds a client's timeout. */
  readonly timeoutSeconds?: number;
  /** Called when the warm-up ends and the measurement starts. */
  readonly onStart?: (recorder: Recorder) => void;
  /** Called when the measurement ends, before unanswered calls are awaited. */
  readonly onEnd?: () => void;
  /** Called once a second with the results so far. */
  readonly onProgress?: (recorder: Recorder, seconds: number) => void;
  /** Aborting ends the load early, and keeps the results so far. An abort during the warm-up rejects with ABORTED. */
  readonly signal?: AbortSignal;
}

/**
 * The most bytes in flight for a load whose parameters `bench` or `tune` choose themselves. It is half of the amount at
 * which a leader starts to refuse a benchmark's synthetic entries.
 */
export const MAX_BYTES_IN_FLIGHT = 16 * 1024 * 1024;

/** Milliseconds that a caller pauses after a failed call, so that it does not flood an overloaded system. */
const AFTER_FAILURE_MILLIS = 5;

const TIMEOUT_SECONDS = 15;

/**
 * To find out whether the throughput is steady, the warm-up counts acknowledgements in windows of this length, and
 * compares the last STEADY_WINDOWS counts.
 */
const STEADY_WINDOW_MILLIS = 500;
const STEADY_WINDOWS = 4;
/** The throughput is steady if the count of each compared window differs from their mean by at most this fraction. */
const STEADY_DIFFERENCE = 0.05;

const NOTHING = Number.NaN;

const TICK_MILLIS = 1;
/** A timer may fire this late even on an idle machine. So a call that is delayed by less counts as on time. */
const TIMER_SLACK_MILLIS = 2;

/**
 * A caller, which makes one call at a time. Its callbacks are created only once, because a new closure or an `await`
 * for every call would cost about as much as the call itself.
 */
interface Caller<Answer> {
  readonly call: ReturnType<Target<Answer>['caller']>;
  readonly answered: (answer: Answer) => void;
  readonly failed: (error: unknown) => void;
  /** The sequence number of the current call's first entry. */
  first: number;
  /** When the current call was due, which is where its latency starts. NOTHING while no call is in flight. */
  dueMillis: number;
  sentMillis: number;
}

class Load<Answer> {
  readonly #target: Target<Answer>;
  readonly #options: LoadOptions;
  readonly #callers: Caller<Answer>[] = [];
  readonly #idle: Caller<Answer>[] = [];
  /** The time between two calls of an open loop. 0 in a closed loop. */
  readonly #intervalMillis: number;
  /**
   * Ends the wait in `#pause`. It is aborted in two cases:
   * - With the reason null, when the load has stopped and all its calls have ended.
   * - With the error as the reason, when a call has failed with anything but a ScriptoriumError.
   */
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
   * Runs the load, and resolves when the time is over and all calls have ended. A call that is still unanswered after
   * `timeoutSeconds` counts as failed. After an abort, unanswered calls are recorded with their waiting time so far.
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
    // Record the calls of an open loop that were due but never made. There may be billions, so the calls of each
    // TICK_MILLIS are recorded together. Calls that became due within TIMER_SLACK_MILLIS of the end are not late yet,
    // and are left out.
    const calls = Math.ceil(TICK_MILLIS / this.#intervalMillis);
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
    const start = performance.now();
    this.#recorder = new Recorder(start, Number.isFinite(seconds));
    this.#options.onStart?.(this.#recorder);
    this.#dueMillis = Math.max(this.#dueMillis, start); // discard any backlog of the warm-up
    for (let second = 0; second < seconds; ) {
      second = Math.min(second + 1, seconds);
      const end = start + second * 1000;
      // A timer can fire slightly early. Wait again in that case, or the recorder would not complete this second.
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
        throw new ScriptoriumError('ABORTED', 'stopped before the load was measured, so there is no report');
      windows.push(this.#recorder.acknowledged - before);
    }
  }

  /** Waits `millis` milliseconds and returns true. Returns false as soon as the load is aborted or has ended. */
  async #pause(millis: number): Promise<boolean> {
    const over = this.#over.signal;
    const signal = AbortSignal.any([over, this.#options.signal ?? over]);
    const hasWaited = await delay(millis, true, { signal }).catch(() => false);
    if (over.reason) throw over.reason;
    return hasWaited;
  }

  /** Makes all calls that are due at `now`, up to the limit on calls in flight. */
  #makeCalls(now: number): void {
    const { queueDepth, batch } = this.#options;
    while (this.#dueMillis <= now && (this.#idle.length > 0 || this.#callers.length < queueDepth)) {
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
