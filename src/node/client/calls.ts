/**
 * Tracks the calls of a client from their start to their end. A `Call` holds the caller's promise, deadline and abort
 * signal, and decides whether a failed attempt may be retried. It also remembers whether any attempt may have taken
 * effect, so that an error never has the outcome `not-executed` for a command that may have been executed.
 *
 * `Calls` is the list of open calls. One timer checks all their deadlines, because a timer per call would cost too
 * much.
 */

import { onAbort } from '../../base/abort.ts';
import { type Clock, systemClock } from '../../base/clock.ts';
import { type ErrorCode, isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import type { OptionsCheck } from '../../base/options.ts';
import { random } from '../../base/random.ts';
import { assert } from '../../core/assert.ts';
import { isRefusal } from '../../net/rpc/server-refusal.ts';
import type { SessionHeader } from '../../wire/batch/session-header.ts';
import { checkCallOptions, DEFAULT_DEADLINE_MILLIS, type ProposeOptions } from './log-service.ts';
import type { Session } from './session.ts';

const SWEEP_MILLIS = 20;
const FIRST_PAUSE_MILLIS = 2;
const LONGEST_PAUSE_MILLIS = 25;

/** Maximum number of redirects to follow without a pause, in case two workers keep naming each other as leader. */
const REDIRECTS = 2;

/**
 * Computes the pause before a retry. The pause doubles while attempts keep failing, so that clients do not flood the
 * cluster.
 */
export class Backoff {
  readonly #clock: Pick<Clock, 'now'>;
  #pauseMillis = 0;
  /**
   * Until this time, further failures do not double the pause again. One lost connection fails many calls together, and
   * that should count as one failure.
   */
  #roundEndsAt = Number.NEGATIVE_INFINITY;
  #redirects = 0;
  #isRedirected = false;

  constructor(clock: Pick<Clock, 'now'> = systemClock) {
    this.#clock = clock;
  }

  /** Records a redirect to the leader. The next retry then needs no pause, up to REDIRECTS times in a row. */
  redirected(): void {
    this.#redirects += 1;
    this.#isRedirected = this.#redirects <= REDIRECTS;
  }

  /** Returns the milliseconds to wait before the next retry, with random jitter. */
  next(): number {
    if (this.#isRedirected) {
      this.#isRedirected = false;
      return 0;
    }
    const now = this.#clock.now();
    if (now >= this.#roundEndsAt) {
      this.#pauseMillis = Math.min(Math.max(this.#pauseMillis * 2, FIRST_PAUSE_MILLIS), LONGEST_PAUSE_MILLIS);
      this.#roundEndsAt = now + this.#pauseMillis;
    }
    return this.#pauseMillis * (0.5 + random());
  }

  reset(): void {
    this.#pauseMillis = 0;
    this.#roundEndsAt = Number.NEGATIVE_INFINITY;
    this.#redirects = 0;
  }
}

/** Receives the outcome of a call: the settlers of a promise, or an object that passes the outcome on. */
export interface Recipient<Result = never> {
  resolve(result: Result): void;
  reject(error: unknown): void;
}

let newest: Recipient;
/**
 * The executor of every call's promise. It saves `resolve` and `reject` in `newest`. Allocating a new executor for each
 * call would double the time to create a promise.
 */
const keepSettlers = (resolve: Recipient['resolve'], reject: Recipient['reject']): void => {
  newest = { resolve, reject };
};

/** One call that waits for its answer, across all its attempts. */
export class Call<T> {
  /** The neighbours in the list of open calls. */
  previous: Call<never> | null = null;
  next: Call<never> | null = null;
  beganAt = 0;
  deadlineAt = 0;
  /** True if the commands are to be appended even if the leader's memory is full. */
  evenIfFull = false;
  /** True for a benchmark's call that no state machine sees. It needs no session, because duplicates do no harm. */
  isSynthetic = false;
  /** True if the latest attempt was sent and may change the state. It stays false for a read. */
  sent = false;
  #ended: (() => void) | null = null;
  /** True if an earlier attempt was sent and never answered, so that it may have taken effect. */
  #isInDoubt = false;
  #session: Session | null = null;
  #sequence = 0;
  readonly #calls: Calls;
  readonly #convert: (answer: T) => unknown;
  readonly #recipient: Recipient;
  #ignoreSignal: (() => void) | undefined;
  #settled = false;
  /** The error of the last failed attempt. If the call misses its deadline, this error is reported as the reason. */
  #refusal: ScriptoriumError | null = null;
  /** The call that this call waits for; see `waitFor`. */
  #awaited: Call<never> | null = null;

  constructor(calls: Calls, recipient: Recipient, convert: (answer: T) => unknown) {
    this.#calls = calls;
    this.#recipient = recipient;
    this.#convert = convert;
  }

  /** Applies the caller's options. Throws DEADLINE_BEFORE_SEND if the deadline is 0 or the signal is aborted. */
  expect({ deadlineMillis = DEFAULT_DEADLINE_MILLIS, signal, evenIfFull = false }: ProposeOptions): void {
    if (deadlineMillis === 0 || signal?.aborted === true) {
      const message = 'the deadline had passed, or the call was aborted, before anything was sent';
      throw new ScriptoriumError('DEADLINE_BEFORE_SEND', message);
    }
    this.evenIfFull = evenIfFull;
    this.beganAt = systemClock.now();
    this.deadlineAt = this.beganAt + deadlineMillis;
    if (signal !== undefined) this.#ignoreSignal = onAbort(signal, () => this.giveUp('aborted', 'ABORTED'));
  }

  get settled(): boolean {
    return this.#settled;
  }

  get mayAbort(): boolean {
    return this.#ignoreSignal !== undefined;
  }

  /** Registers a callback for the end of the call, whether it succeeds or fails. */
  onEnd(callback: () => void): void {
    const earlier = this.#ended;
    this.#ended =
      earlier === null
        ? callback
        : () => {
            earlier();
            callback();
          };
  }

  /** True if the call may have taken effect, or may still do so. Otherwise its outcome is `not-executed`. */
  get mayTakeEffect(): boolean {
    return this.sent || this.#isInDoubt;
  }

  /**
   * Gives the call a sequence number in a session. Workers execute each number only once, so the call can then be sent
   * again even if it may have taken effect.
   */
  assignNumber(session: Session): void {
    assert(this.#session === null, 'a call keeps its first number, so that a retry cannot be applied twice');
    this.#session = session;
    this.#sequence = session.begin();
  }

  /**
   * Records that this call waits for `other`, the call that opens the session. If this call misses its deadline, it
   * reports the error that has delayed `other`, such as NO_QUORUM.
   */
  waitFor(other: Call<never>): void {
    this.#refusal ??= this.#awaited === null ? null : this.#awaited.#refusal;
    this.#awaited = other;
  }

  /** Records why the call cannot be sent yet. If the call misses its deadline, it reports this reason. */
  waitBecause(reason: ScriptoriumError): void {
    this.#refusal = reason;
  }

  /** Returns the session header for this call's `count` commands, or null if the call has no sequence number. */
  sessionHeader(count: number): SessionHeader | null {
    return this.#session?.header(this.#sequence, count) ?? null;
  }

  get remainingMillis(): number {
    return Math.max(1, Math.ceil(this.deadlineAt - systemClock.now()));
  }

  resolve(answer: T): void {
    if (!this.#end()) return;
    try {
      this.#recipient.resolve(this.#convert(answer) as never);
    } catch (error) {
      if (isScriptoriumError(error) && error.code === 'SESSION_EXPIRED') {
        this.#expired();
        return;
      }
      this.#recipient.reject(error);
    }
  }

  reject(error: unknown): void {
    if (!this.#end()) return;
    // If an earlier attempt may have taken effect, the call must not be reported as not executed.
    const isWrong = this.#isInDoubt && isScriptoriumError(error) && error.outcome === 'not-executed';
    this.#recipient.reject(isWrong ? inDoubt(error) : error);
  }

  /**
   * Handles a failed attempt: calls `again` after `pauseMillis` if a retry is safe and may help, and otherwise rejects
   * the call. A retry is safe if the attempt had no effect. If the attempt's answer was lost, a retry is safe only if
   * the call has a sequence number in a session, or is synthetic.
   */
  retry(error: unknown, pauseMillis: number, again: () => void): void {
    if (this.#settled) return;
    const typed = isScriptoriumError(error) ? error : null;
    const harmless = !this.sent || typed?.outcome === 'not-executed';
    const mayRepeat = this.#session !== null || this.isSynthetic;
    if (!(harmless || (isLostAnswer(typed) && mayRepeat)) || !mayPass(error)) {
      this.reject(error);
      return;
    }
    this.#isInDoubt ||= !harmless;
    this.sent = false;
    this.#refusal = typed;
    if (pauseMillis === 0) again();
    else if (systemClock.now() + pauseMillis < this.deadlineAt) systemClock.setTimer(pauseMillis, again);
    else this.giveUp('the deadline passed', 'DEADLINE_EXCEEDED', error);
  }

  /** Rejects a call whose session the workers have forgotten, and makes the next call open a new session. */
  #expired(): void {
    if (this.#session !== null) this.#session.isExpired = true;
    const outcome = this.#isInDoubt ? 'unknown' : 'not-executed';
    const effect = this.#isInDoubt ? 'the command may have taken effect' : 'the command was not executed, so retry it';
    this.#recipient.reject(
      new ScriptoriumError('SESSION_EXPIRED', `the workers have forgotten this client's session; ${effect}`, {
        outcome,
      }),
    );
  }

  /**
   * Rejects a call that got no answer. If the call may take effect, the error has the code `sentCode` and the outcome
   * `unknown`. Otherwise the outcome is `not-executed`.
   */
  giveUp(why: string, sentCode: 'ABORTED' | 'DEADLINE_EXCEEDED', cause?: unknown): void {
    // If the command had no effect and missed its deadline, prefer an error that explains why: no quorum was reachable,
    // the worker is halted, or a server refuses this client (`isRefusal`).
    const { mayTakeEffect } = this;
    const refusal = this.#refusal ?? (this.#awaited === null ? null : this.#awaited.#refusal);
    if (
      !mayTakeEffect &&
      sentCode === 'DEADLINE_EXCEEDED' &&
      (refusal?.code === 'NO_QUORUM' || refusal?.code === 'HALTED')
    ) {
      this.reject(refusal);
      return;
    }
    if (!mayTakeEffect && sentCode === 'DEADLINE_EXCEEDED' && isRefusal(refusal?.cause)) {
      this.reject(refusal.cause);
      return;
    }
    const known = refusal === null ? '' : `: ${refusal.message}`;
    this.reject(
      mayTakeEffect
        ? new ScriptoriumError(sentCode, `${why} before an answer came; the command may still take effect`, { cause })
        : new ScriptoriumError('DEADLINE_BEFORE_SEND', `${why} before the command could be sent${known}`, {
            cause: cause ?? refusal ?? undefined,
          }),
    );
  }

  #end(): boolean {
    if (this.#settled) return false;
    this.#settled = true;
    this.#calls.delete(this);
    this.#session?.end(this.#sequence);
    this.#ended?.();
    this.#ignoreSignal?.();
    return true;
  }
}

export class Calls {
  /** The open calls form a linked list. A Set would cost more per call than all the other work on that call. */
  #first: Call<never> | null = null;
  #last: Call<never> | null = null;
  #cancelSweep: (() => void) | null = null;

  /** Starts a call. `convert` turns the answer into the caller's result, or throws the error in the answer. */
  start<T, Result = T>(
    options: ProposeOptions,
    begin: (call: Call<T>) => void,
    convert: (answer: T) => Result = unchanged as (answer: T) => Result,
    check: OptionsCheck = checkCallOptions,
  ): Promise<Result> {
    const promise = new Promise<Result>(keepSettlers);
    this.startFor(newest, options, begin, convert, check);
    return promise;
  }

  /** Like `start`, but gives the outcome to `recipient`, and so needs no promise. `recipient.resolve` may throw. */
  startFor<T>(
    recipient: Recipient,
    options: ProposeOptions,
    begin: (call: Call<T>) => void,
    convert: (answer: T) => unknown = unchanged,
    check?: OptionsCheck,
  ): void {
    const call = new Call<T>(this, recipient, convert);
    this.#add(call as Call<never>);
    if (this.#cancelSweep === null) this.#sweepLater();
    try {
      check?.(options);
      call.expect(options);
      begin(call);
    } catch (error) {
      call.reject(error);
    }
  }

  #add(call: Call<never>): void {
    call.previous = this.#last;
    if (this.#last === null) this.#first = call;
    else this.#last.next = call;
    this.#last = call;
  }

  delete(call: Call<never>): void {
    if (call.previous === null) this.#first = call.next;
    else call.previous.next = call.next;
    if (call.next === null) this.#last = call.previous;
    else call.next.previous = call.previous;
    // Unlink the call completely. If it has reached V8's old generation, its pointers would keep newer calls alive
    // through minor garbage collections.
    call.previous = null;
    call.next = null;
  }

  /** Visits every open call. The visitor may end the call that it is given. */
  #each(visit: (call: Call<never>) => void): void {
    for (let call = this.#first; call !== null; ) {
      const { next } = call;
      visit(call);
      call = next;
    }
  }

  /** Rejects every open call with `code`. Call this when no more answers can arrive. */
  rejectAll(why: string, code: ErrorCode = 'CLOSED'): void {
    this.#each((call) => {
      const outcome = call.mayTakeEffect ? 'unknown' : 'not-executed';
      call.reject(new ScriptoriumError(code, why, { outcome }));
    });
    this.#cancelSweep?.();
    this.#cancelSweep = null;
  }

  /**
   * Schedules the next sweep, which rejects the calls that are past their deadline. Between the timer and the sweep,
   * the event loop gets to read the sockets, so that a call whose answer has already arrived does not expire.
   */
  #sweepLater(): void {
    this.#cancelSweep = systemClock.setTimer(SWEEP_MILLIS, () => {
      // Read the clock now, not in the sweep. Other code may block the event loop between now and the sweep. A call
      // whose deadline passes during that time must not expire, because its answer may be waiting unread.
      const now = systemClock.now();
      this.#cancelSweep = systemClock.soon(() => this.#sweep(now));
    });
  }

  #sweep(now: number): void {
    this.#each((call) => {
      if (call.deadlineAt <= now) call.giveUp('the deadline passed', 'DEADLINE_EXCEEDED');
    });
    if (this.#first === null) this.#cancelSweep = null;
    else this.#sweepLater();
  }
}

const isLostAnswer = (error: ScriptoriumError | null): boolean =>
  error?.code === 'CONNECTION_LOST' || error?.code === 'LEADERSHIP_LOST';

/**
 * Whether a later attempt may succeed after `error`. STATE_MACHINE_FAILED is never retried, because the same call could
 * crash other workers too.
 */
export const mayPass = (error: unknown): boolean =>
  isScriptoriumError(error) && (error.retriable || isLostAnswer(error)) && error.code !== 'STATE_MACHINE_FAILED';

const inDoubt = (error: ScriptoriumError): ScriptoriumError =>
  new ScriptoriumError(error.code, `${error.message}; an earlier attempt may have taken effect`, {
    cause: error,
    outcome: 'unknown',
  });

const unchanged = (answer: unknown): unknown => answer;
