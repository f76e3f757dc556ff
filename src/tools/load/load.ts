/**
 * The load generator: makes the load of all measurements. In a closed loop, each caller waits for its answer before the
 * next call. In an open loop, calls are made at a fixed rate. Failed calls are counted but never retried: a retry would
 * hide the failure, and could write an entry twice if the outcome of the first call is unknown.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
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
  /** Called once a second with the results so far. */
  readonly onProgress?: (recorder: Recorder, seconds: number) => void;
  /** Aborting ends the load early and keeps the results so far. During the warm-up, the run fails with ABORTED. */
  readonly signal?: AbortSignal;
}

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

/** Makes calls due at even intervals, however long the answers take. A load with a schedule is an open loop. */
class Schedule {
  readonly #intervalMillis: number;
  #dueMillis = performance.now();
  /** Callers that have nothing to do. */
  readonly #idle: ((dueMillis: number) => void)[] = [];
  readonly #timer: NodeJS.Timeout;

  constructor(callsPerSecond: number) {
    this.#intervalMillis = 1000 / callsPerSecond;
    this.#timer = setInterval(() => this.#wake(), TICK_MILLIS);
  }

  /** Returns when a call was due that should be made now, in milliseconds of `performance.now()`; null if none is due. */
  take(): number | null {
    const now = performance.now();
    const due = this.#dueMillis;
    if (due > now) return null;
    this.#dueMillis += this.#intervalMillis;
    return now - due < TIMER_SLACK_MILLIS ? now : due;
  }

  /** Resolves with the due time when the next call is due that no other caller makes; with Infinity when the load ends. */
  next(): Promise<number> {
    return new Promise((resolve) => this.#idle.push(resolve));
  }

  /** Yields when those calls were due that nobody made until `endMillis`. */
  *missed(endMillis: number): Generator<number, void> {
    for (; this.#dueMillis < endMillis; this.#dueMillis += this.#intervalMillis) yield this.#dueMillis;
  }

  stop(): void {
    clearInterval(this.#timer);
    for (const resolve of this.#idle.splice(0)) resolve(Number.POSITIVE_INFINITY);
  }

  #wake(): void {
    while (this.#idle.length > 0) {
      const due = this.take();
      if (due === null) return;
      this.#idle.pop()!(due);
    }
  }
}

class Load<Answer> {
  readonly #target: Target<Answer>;
  readonly #options: LoadOptions;
  readonly #schedule: Schedule | null;
  #recorder = new Recorder(performance.now());
  /** When the open call of each caller was due and made; NOTHING for a caller without one. */
  readonly #dueAt: Float64Array;
  readonly #sentAt: Float64Array;
  #sequence = 0;
  #endMillis = 0;
  #stopped = false;

  constructor(target: Target<Answer>, options: LoadOptions) {
    this.#target = target;
    this.#options = options;
    this.#schedule = options.rate === null ? null : new Schedule(options.rate / options.batch);
    this.#dueAt = new Float64Array(options.outstanding).fill(NOTHING);
    this.#sentAt = new Float64Array(options.outstanding);
  }

  /**
   * Resolves when the time is over and every open call has ended. After an abort, open calls are not awaited: their
   * waiting time so far is recorded. A call that hangs for longer than anybody's patience counts as failed.
   */
  async run(): Promise<Recorded> {
    const callers = Array.from({ length: this.#options.outstanding }, (_, caller) => this.#call(caller));
    // An exception in a caller is a bug, not a failed call, so it ends the whole run at once.
    const broken = Promise.all(callers);
    await Promise.race([this.#keepTime(), broken]);
    const timedOut = Symbol('out of patience');
    const waiting = new AbortController();
    const { signal, timeoutSeconds = TIMEOUT_SECONDS } = this.#options;
    const told = signal === undefined ? waiting.signal : AbortSignal.any([signal, waiting.signal]);
    const timeout = delay(timeoutSeconds * 1000, timedOut, { signal: told }).catch(() => null);
    const ended = await Promise.race([broken, timeout]);
    waiting.abort();
    const now = performance.now();
    for (const [caller, due] of this.#dueAt.entries()) {
      if (Number.isNaN(due)) continue;
      this.#recorder.wait(due, this.#sentAt[caller]!, now);
      if (ended === timedOut) this.#recorder.fail('DEADLINE_EXCEEDED');
    }
    for (const due of this.#schedule?.missed(this.#endMillis) ?? []) this.#recorder.missed(due, now);
    return this.#recorder.finish();
  }

  async #keepTime(): Promise<void> {
    const { seconds, onProgress } = this.#options;
    try {
      await this.#warmUp();
      this.#options.onStart?.();
      const start = performance.now();
      this.#recorder = new Recorder(start);
      for (let second = 0; second < seconds; ) {
        second = Math.min(second + 1, seconds);
        const end = start + second * 1000;
        // A timer can fire a little early. Then the second would not be over yet, and the last one would be missing.
        while (performance.now() < end) if (!(await this.#pause(end - performance.now()))) return;
        this.#recorder.passed(performance.now());
        onProgress?.(this.#recorder, second);
      }
    } finally {
      this.#stopped = true;
      this.#endMillis = performance.now();
      this.#recorder.end(this.#endMillis);
      this.#schedule?.stop();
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

  /** Waits `millis` milliseconds. Returns false if the load was aborted before the end. */
  async #pause(millis: number): Promise<boolean> {
    const { signal } = this.#options;
    return await delay(millis, true, signal && { signal }).catch(() => false);
  }

  async #call(caller: number): Promise<void> {
    const { batch } = this.#options;
    const call = this.#target.caller();
    // In a closed loop, a call is due when the one before it ends, so the clock is read once for each call.
    let due = performance.now();
    while (!this.#stopped) {
      if (this.#schedule !== null) due = this.#schedule.take() ?? (await this.#schedule.next());
      if (this.#stopped) break;
      const first = this.#sequence;
      this.#sequence += batch;
      const sent = this.#schedule === null ? due : performance.now();
      this.#dueAt[caller] = due;
      this.#sentAt[caller] = sent;
      try {
        // A single `await` for each call: every further promise would cost as much as the call itself.
        this.#target.acknowledged(await call(first, due), first);
        const now = performance.now();
        this.#recorder.acknowledge(batch, due, sent, now);
        due = now;
      } catch (error) {
        if (!isScriptoriumError(error)) throw error;
        if (error.outcome === 'unknown') this.#recorder.wait(due, sent, performance.now());
        this.#recorder.fail(error.code);
        this.#dueAt[caller] = NOTHING;
        await delay(AFTER_FAILURE_MILLIS);
        due = performance.now();
      }
    }
    this.#dueAt[caller] = NOTHING;
  }
}

function isSteady(windows: readonly number[]): boolean {
  const last = windows.slice(-STEADY_WINDOWS);
  const mean = last.reduce((sum, count) => sum + count, 0) / last.length;
  return last.length === STEADY_WINDOWS && last.every((count) => Math.abs(count - mean) <= STEADY_DIFFERENCE * mean);
}

export const runLoad = <Answer>(target: Target<Answer>, options: LoadOptions): Promise<Recorded> =>
  new Load(target, options).run();
