/**
 * During a deploy, a caller may expect a newer state machine than the cluster runs. This file holds back the calls that
 * the running code would misunderstand.
 *
 * An application that embeds a node ships its routes and its state machine in one release. During a rolling deploy,
 * the restarted copies have the new routes while the cluster still runs the old machine. The compiler has checked their
 * calls against the new machine, so it cannot warn.
 *
 * So the client learns which code runs, and makes a `Decision` about that code:
 * - If it is the caller's own code, every call may run.
 * - If it has replaced the caller's code, the caller is an old one, and every call may run too. New code is written with
 *   its old callers in mind, and its schemas refuse what it no longer accepts.
 * - Otherwise the running code answers, as with any service. But a call whose handler the running code lacks, or has in
 *   another `revision`, waits for the deploy. It is refused with CODE_DIFFERS if the deploy does not come in time.
 *
 * A deploy may come between the decision and the call. So each call names the code that it was decided for, and the
 * machine runs it only under that code (../runtime/code-history.ts). Otherwise the client decides anew.
 *
 * A client without code of its own, such as a remote one, uses this class only to learn that the machine is typed.
 */

import { idleClock, systemClock } from '../../../base/clock.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import { type Call, Calls } from '../../../node/client/calls.ts';
import { type CallOptions, DEFAULT_DEADLINE_MILLIS, type LogService } from '../../../node/client/log-service.ts';
import { codeIdOf, type MachineDescription } from '../format/calls.ts';
import { DEFAULT_REVISION, type HandlerKind, handlerKey, type Revisions } from '../format/revisions.ts';
import { describeMachine } from './outcomes.ts';

/** While calls wait for a deploy, the client asks this often which code runs, in case it has missed a change. */
const POLL_MILLIS = 1000;

/** The code of the caller. */
export interface OwnCode {
  readonly hash: string;
  revisions(options: CallOptions): Promise<Revisions>;
}

/** How far the deploy of the caller's code has come. */
export interface DeployProgress {
  /** The hash of the running code. */
  readonly running: string;
  readonly state: 'running' | 'waiting' | 'refused';
  readonly reason: string | null;
}

/** Which calls may run under one running code. */
export interface Decision {
  /** The id of the running code, which calls name in their annotation `code`. Undefined if the caller has no code. */
  readonly running: string | undefined;
  /** Returns why a call must wait for the deploy, or null if it may run. The field is null if every call may run. */
  readonly whyHeld: ((kind: HandlerKind, name: string) => string | null) | null;
}

/** Returns the time at which a call with these options, which begins now, misses its deadline. */
export const deadlineOf = ({ deadlineMillis = DEFAULT_DEADLINE_MILLIS }: CallOptions): number =>
  systemClock.now() + deadlineMillis;

/**
 * Returns the options for a later step of a call. The time left is rounded up to whole milliseconds. Calls are sent
 * together only if their options are equal, and unrounded times would rarely give the same `deadlineMillis`.
 */
export const optionsUntil = (deadlineAt: number, { signal }: CallOptions): CallOptions => ({
  deadlineMillis: Math.max(0, Math.ceil(deadlineAt - systemClock.now())),
  ...(signal !== undefined && { signal }),
});

export class CodeCheck {
  readonly #service: LogService;
  readonly #own: OwnCode | null;
  readonly #calls = new Calls();
  /** The calls that wait for the deploy, each with the decision that holds it back. */
  readonly #waiting = new Map<Call<void>, Decision>();
  readonly #stopped = new AbortController();
  #last: Decision | null = null;
  #isCurrent = false;
  /** The number of `describe` queries so far. */
  #asked = 0;
  /** The answers to `describe` queries up to this number are ignored, because they may name code that was replaced. */
  #outdated = 0;
  #progress: DeployProgress | null = null;
  #isPolling = false;

  constructor(service: LogService, own: OwnCode | null) {
    this.#service = service;
    this.#own = own;
  }

  get hasOwnCode(): boolean {
    return this.#own !== null;
  }

  /** The decision for the code that runs, as far as the client knows. Null if the client must ask first. */
  get decision(): Decision | null {
    return this.#isCurrent ? this.#last : null;
  }

  /**
   * Resolves with the decision, and asks the cluster if there is none. The decision is the same object for as long as
   * the same code runs. Each caller sends its own query, so that its own deadline and signal apply.
   */
  async decide(options: CallOptions): Promise<Decision> {
    const deadlineAt = deadlineOf(options);
    for (let left = options; ; left = optionsUntil(deadlineAt, options)) {
      const { decision } = this;
      if (decision !== null) return decision;
      await this.#ask(left);
    }
  }

  /** Records that the code for which `decision` was made may no longer run. */
  doubt(decision: Decision): void {
    if (decision !== this.decision) return;
    this.#isCurrent = false;
    this.#outdated = this.#asked;
    this.#review();
  }

  /** Resolves when `decision` must be made anew. Rejects at the deadline, or as soon as no deploy is to be expected. */
  untilChanged(decision: Decision, options: CallOptions): Promise<void> {
    return this.#calls.start<void>(options, (call) => {
      this.#waiting.set(call, decision);
      call.onEnd(() => this.#waiting.delete(call));
      this.#reviewCall(call, decision);
      this.#pollLater();
    });
  }

  /** Returns the error for a call whose wait for the deploy has failed. */
  refusalOf(decision: Decision, kind: HandlerKind, name: string): ScriptoriumError {
    const progress = this.#progressUnder(decision)?.reason ?? "this node's code is not deployed yet";
    const why = this.#stopped.signal.aborted ? 'the node is stopping' : progress;
    const message = `the ${kind} ${name} was not executed, because ${decision.whyHeld?.(kind, name)}; ${why}`;
    return new ScriptoriumError('CODE_DIFFERS', message);
  }

  /** Takes note of the deploy's progress. If other code runs, makes the decision before a call needs it. */
  progressed(progress: DeployProgress): void {
    const isOtherCode = progress.running !== this.#progress?.running;
    this.#progress = progress;
    const { decision } = this;
    if (isOtherCode && decision !== null && decision.running !== codeIdOf(progress.running)) this.doubt(decision);
    if (isOtherCode && progress.state !== 'running' && this.decision === null) void this.#askInBackground();
    this.#review();
  }

  /** Refuses the calls that wait for the deploy, now and from now on. */
  stop(): void {
    this.#stopped.abort();
    this.#review();
  }

  async #ask(options: CallOptions): Promise<void> {
    const deadlineAt = deadlineOf(options);
    const number = ++this.#asked;
    const description = await describeMachine(this.#service, options);
    const decision = await this.#decisionFor(description, optionsUntil(deadlineAt, options));
    if (number <= this.#outdated) return;
    this.#outdated = number;
    if (this.#last === null || this.#last.running !== decision.running) this.#last = decision;
    this.#isCurrent = true;
    this.#review();
  }

  /** A failure needs no report, because the next call asks again and gets the error itself. */
  #askInBackground(): Promise<void> {
    return this.#ask({ signal: this.#stopped.signal }).catch(() => {});
  }

  async #decisionFor(description: MachineDescription, options: CallOptions): Promise<Decision> {
    if (this.#own === null) return { running: undefined, whyHeld: null };
    const own = codeIdOf(this.#own.hash);
    const { codes } = description;
    // In a new cluster the log names no code yet, so assume that the caller's own code runs. If that is wrong, the
    // machine sees it in the call's annotation, and does not run the call.
    const running = codes.at(-1) ?? own;
    if (running === own || codes.includes(own)) return { running, whyHeld: null };
    const revisions = await this.#own.revisions(options);
    const names = { command: new Set(description.commands), query: new Set(description.queries) };
    const whyHeld = (kind: HandlerKind, name: string): string | null => {
      const wanted = revisions.get(handlerKey(kind, name));
      const found = names[kind].has(name)
        ? (description.revisions?.get(handlerKey(kind, name)) ?? DEFAULT_REVISION)
        : null;
      // If the caller's own code lacks the handler, the caller expects no particular rules of it.
      if (wanted === undefined || wanted === found) return null;
      const problem = found === null ? 'lacks it' : `has revision ${found} of it, and not ${wanted}`;
      return `this node has the code ${own.slice(0, 6)}, and the running code ${running.slice(0, 6)} ${problem}`;
    };
    return { running, whyHeld };
  }

  #progressUnder({ running }: Decision): DeployProgress | null {
    return this.#progress !== null && codeIdOf(this.#progress.running) === running ? this.#progress : null;
  }

  #review(): void {
    for (const [call, decision] of this.#waiting) this.#reviewCall(call, decision);
  }

  #reviewCall(call: Call<void>, decision: Decision): void {
    if (decision !== this.decision) call.resolve();
    else if (this.#stopped.signal.aborted || this.#progressUnder(decision)?.state === 'refused')
      call.reject(new ScriptoriumError('CODE_DIFFERS', 'no deploy is to be expected'));
  }

  #pollLater(): void {
    if (this.#isPolling || this.#waiting.size === 0) return;
    this.#isPolling = true;
    idleClock.setTimer(POLL_MILLIS, async () => {
      if (this.#waiting.size > 0) await this.#askInBackground();
      this.#isPolling = false;
      this.#pollLater();
    });
  }
}
