/**
 * Starts writes, the same in a client and in a worker that a program calls directly. The first
 * call opens a session, in which all calls are numbered: a call can then be sent again if its answer is lost (C01).
 */
import { systemClock } from '../../base/clock.ts';
import { isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import { randomHex } from '../../base/random.ts';
import { Batcher } from '../../net/rpc/batcher.ts';
import { ENTRY_HEADER_BYTES } from '../../wire/batch/entries.ts';
import { SESSION_HEADER_BYTES } from '../../wire/batch/session-header.ts';
import { ResultReader } from '../../wire/results.ts';
import type { Call, Calls } from './calls.ts';
import { checkCommand, checkOutOfLineValue } from './commands.ts';
import { EncodedCommands } from './encoded-commands.ts';
import {
  type Applied,
  type AppliedBatch,
  type CallOptions,
  checkProposeOptions,
  type OutOfLineOptions,
  type ProposeOptions,
} from './log-service.ts';
import { asBatchResult, asLazyResult, failureOf, firstIndexOf, type Proposed } from './results.ts';
import { Session } from './session.ts';

/** Sends the commands of a call. If it throws, the call rejects with that error. */
type Send = (call: Call<Proposed>, commands: EncodedCommands) => void;

/** `unnumbered`: the calls go to `proposeFor` of another thread's proposer, which has the session. */
type Kind = 'command' | 'synthetic' | 'unnumbered';

interface Waiting {
  readonly call: Call<never>;
  begin(session: Session): void;
}

const NO_OPTIONS: CallOptions = {};
const NO_COMMAND: readonly Uint8Array[] = [new Uint8Array(0)];
/** A client that was idle for this long opens a new session, as the workers may have forgotten the old one. */
const MAX_IDLE_MILLIS = 600_000;
/** Open a new session at this `span`. The workers refuse calls beyond their own, higher limit. */
const RENEW_AT_SPAN = 150_000;
const MIN_OPENING_MILLIS = 5_000;

export class Proposer {
  readonly #calls: Calls;
  readonly #send: Send;
  readonly #isNumbered: boolean;
  readonly #isSynthetic: boolean;
  readonly #batcher: Batcher<SharedCall>;
  #session: Session | null = null;
  /** Calls that wait until a session is open. */
  #waiting: Waiting[] = [];
  /** Length of `#waiting` after the last removal of calls that have ended. */
  #stillWaiting = 0;
  /** The call that opens a session. */
  #opening: Call<Proposed> | null = null;

  /** `maxCallBytes`: the size at which the commands of a tick leave before it ends. */
  constructor(calls: Calls, maxCallBytes: () => number, send: Send, kind: Kind = 'command') {
    this.#isNumbered = kind === 'command';
    this.#isSynthetic = kind === 'synthetic';
    this.#calls = calls;
    this.#batcher = new Batcher({
      maxBytes: () => maxCallBytes() - SESSION_HEADER_BYTES,
      create: (expectedBytes) => new SharedCall(expectedBytes),
      send: (shared, options) => this.#startShared(shared, options),
    });
    this.#send = send;
  }

  propose(command: Uint8Array, options: OutOfLineOptions = NO_OPTIONS): Promise<Applied> {
    try {
      if (options?.outOfLineValue !== undefined && !this.#isSynthetic)
        return this.#proposeWithOutOfLineValue(command, options);
      if (options !== NO_OPTIONS) checkProposeOptions(options);
      checkCommand(command);
    } catch (refusal) {
      return Promise.reject(refusal); // not an async function, which would cost every command a second promise
    }
    return this.#batcher.batchFor(ENTRY_HEADER_BYTES + command.length, options).add(command);
  }

  #proposeWithOutOfLineValue(command: Uint8Array, { outOfLineValue, ...options }: OutOfLineOptions): Promise<Applied> {
    checkProposeOptions(options);
    checkCommand(command);
    checkOutOfLineValue(outOfLineValue);
    this.flush();
    const alone = new SharedCall(ENTRY_HEADER_BYTES + command.length);
    const applied = alone.add(command);
    alone.commands.addOutOfLineValue(outOfLineValue);
    this.#startShared(alone, options);
    return applied;
  }

  #startShared(shared: SharedCall, options: ProposeOptions): void {
    const answered = this.#start(shared.commands, options, (proposed) => shared.resolve(proposed));
    answered.catch((error: unknown) => shared.reject(error));
  }

  async proposeBatch(commands: readonly Uint8Array[], options: ProposeOptions = NO_OPTIONS): Promise<AppliedBatch> {
    const encoded = EncodedCommands.of(commands);
    this.flush();
    return await this.#start(encoded, options, (proposed) => asBatchResult(proposed, encoded.count));
  }

  async proposeEncoded(records: Uint8Array, options: ProposeOptions = NO_OPTIONS): Promise<AppliedBatch> {
    const encoded = EncodedCommands.ofEncoded(records);
    this.flush();
    return await this.#start(encoded, options, (proposed) => asLazyResult(proposed, encoded.count));
  }

  /** For a caller in another thread, which decodes the results. */
  proposeFor(commands: EncodedCommands, options: ProposeOptions): Promise<Proposed> {
    return this.#start(commands, options, unlessExpired);
  }

  /** Sends the commands of this tick now. Their deadline counts from here, so none expires early. */
  flush(): void {
    this.#batcher.flush();
  }

  #start<T>(commands: EncodedCommands, options: ProposeOptions, convert: (proposed: Proposed) => T): Promise<T> {
    const begin = (call: Call<Proposed>): void => {
      call.onEnd(() => commands.release());
      call.isSynthetic = this.#isSynthetic;
      if (!this.#isNumbered) this.#send(call, commands);
      else if (!this.#usable(call.beganAt))
        this.#wait({ call, begin: (opened) => this.#number(opened, call, commands) });
      else this.#number(this.#session as Session, call, commands);
    };
    return this.#calls.start(options, begin, convert, checkProposeOptions);
  }

  /** Resolves when a session is open. Does not ask the cluster if an earlier call has opened one. */
  ready(options: CallOptions = NO_OPTIONS): Promise<void> {
    return this.#calls.start<void>(options, (call) => {
      if (this.#usable(call.beganAt)) call.resolve();
      else this.#wait({ call, begin: () => call.resolve() });
    });
  }

  #number(session: Session, call: Call<Proposed>, commands: EncodedCommands): void {
    session.usedAt = Math.max(session.usedAt, call.beganAt);
    call.assignNumber(session);
    this.#send(call, commands);
  }

  #usable(now: number): boolean {
    const session = this.#session;
    return (
      session !== null && !session.isExpired && session.span < RENEW_AT_SPAN && now - session.usedAt < MAX_IDLE_MILLIS
    );
  }

  #wait(waiting: Waiting): void {
    this.#waiting.push(waiting);
    if (this.#waiting.length > 2 * this.#stillWaiting + 1024) {
      this.#waiting = this.#waiting.filter(({ call }) => !call.settled);
      this.#stillWaiting = this.#waiting.length;
    }
    if (this.#opening === null) this.#open();
    else waiting.call.waitFor(this.#opening);
  }

  #open(): void {
    const key = Number.parseInt(randomHex(4), 16);
    let deadlineMillis = MIN_OPENING_MILLIS;
    for (const { call } of this.#waiting) deadlineMillis = Math.max(deadlineMillis, call.remainingMillis);
    const opened = this.#calls.start<Proposed>({ deadlineMillis }, (opening) => {
      opening.evenIfFull = true; // the call that waits for the session may be one that removes data
      this.#opening = opening;
      for (const { call } of this.#waiting) call.waitFor(opening);
      opening.assignNumber(new Session(0, key, 0));
      this.#send(opening, EncodedCommands.of(NO_COMMAND));
    });
    opened.then(
      ({ firstIndex }) => {
        const session = new Session(firstIndex, key, systemClock.now());
        this.#session = session;
        for (const waiting of this.#takeWaiting()) {
          const { call, begin } = waiting;
          try {
            if (session.span < RENEW_AT_SPAN) begin(session);
            else this.#wait(waiting);
          } catch (error) {
            call.reject(error); // CLOSED: the client or worker was stopped meanwhile
          }
        }
      },
      (error: unknown) => {
        const waiting = this.#takeWaiting();
        if (isPassing(error)) {
          this.#waiting = waiting;
          if (waiting.length > 0) this.#open();
        } else for (const { call } of waiting) call.reject(notExecuted(error));
      },
    );
  }

  #takeWaiting(): Waiting[] {
    const waiting = this.#waiting.filter(({ call }) => !call.settled);
    this.#waiting = [];
    this.#opening = null;
    return waiting;
  }
}

/** SESSION_EXPIRED must be thrown where the session is. */
function unlessExpired(proposed: Proposed): Proposed {
  firstIndexOf(proposed);
  return proposed;
}

/** True if opening a session may succeed later. It never reaches the state machine, so its death does not matter. */
const isPassing = (error: unknown): boolean =>
  isScriptoriumError(error) &&
  ['DEADLINE_EXCEEDED', 'DEADLINE_BEFORE_SEND', 'NO_QUORUM', 'STATE_MACHINE_FAILED'].includes(error.code);

/** No session could be opened, so the calls that waited for it were never sent. */
const notExecuted = (error: unknown): unknown =>
  isScriptoriumError(error) && error.outcome !== 'not-executed'
    ? new ScriptoriumError(error.code, error.message, { cause: error, outcome: 'not-executed' })
    : error;

/** Resolving with a rejected promise works like rejecting, so one function for each command is enough. */
type Resolve = (applied: Applied | Promise<never>) => void;

let newest: Resolve;
/** All promises share this function: one for each would cost as much as the promise. */
const keep = (resolve: Resolve): void => {
  newest = resolve;
};

/**
 * Commands that were proposed one by one, in one tick and with equal options. They travel as one call, with one number,
 * one deadline and one answer, so that each costs only its promise and its result (decision 0058).
 */
class SharedCall {
  readonly commands: EncodedCommands;
  readonly #callers: Resolve[] = [];
  #answered = 0;

  constructor(expectedBytes: number) {
    this.commands = new EncodedCommands(expectedBytes);
  }

  add(command: Uint8Array): Promise<Applied> {
    this.commands.add(command);
    const promise = new Promise<Applied>(keep);
    this.#callers.push(newest);
    return promise;
  }

  /** Gives each caller its own result or failure. Throws what concerns them all, such as SESSION_EXPIRED. */
  resolve(proposed: Proposed): void {
    const firstIndex = firstIndexOf(proposed);
    const results = new ResultReader(proposed.results);
    for (const resolve of this.#callers) {
      const result = results.next();
      resolve(results.failed ? Promise.reject(failureOf(result)) : { index: firstIndex + this.#answered, result });
      this.#answered++;
    }
    // Once V8 allocates such arrays in its old generation, a dead one keeps its promises alive through scavenges.
    this.#callers.length = 0;
  }

  reject(error: unknown): void {
    for (const resolve of this.#callers.splice(0).slice(this.#answered)) resolve(Promise.reject(error));
  }
}
