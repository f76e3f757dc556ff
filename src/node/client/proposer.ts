/**
 * Turns proposed commands into calls. A call (calls.ts) is one request to the cluster, with a deadline and an answer.
 * Each `Client` has a `Proposer`. So has each worker, for the commands that are proposed on it without a client. The
 * owner of the proposer supplies the function that sends a call.
 *
 * Commands that are proposed one by one in the same tick are joined into one call. Each call gets a number in a session
 * (session.ts), so that it can be sent again after a lost answer without being applied twice (C01).
 *
 * A session is opened by logging an empty entry, and calls wait until that entry is committed. The proposer opens a
 * session for the first call. It opens a new one when the current session has expired or has been idle too long, or
 * when too many calls have followed the session's oldest unanswered call.
 */
import { systemClock } from '../../base/clock.ts';
import { isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import { randomHex } from '../../base/random.ts';
import { assert } from '../../core/assert.ts';
import { Batcher } from '../../net/rpc/batcher.ts';
import { ENTRY_HEADER_BYTES } from '../../wire/batch/entries.ts';
import { SESSION_HEADER_BYTES } from '../../wire/batch/session-header.ts';
import { ResultReader } from '../../wire/results.ts';
import type { Call, Calls, Recipient } from './calls.ts';
import { checkCommand, checkOutOfLineValue } from './commands.ts';
import { type CommandPool, EncodedCommands } from './encoded-commands.ts';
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

/**
 * What a proposer sends:
 * - `command`: ordinary commands, numbered in a session.
 * - `synthetic`: a benchmark's load, which needs no session.
 * - `unnumbered`: commands without a number. The worker's thread numbers them later, in `proposeFor`.
 */
type Kind = 'command' | 'synthetic' | 'unnumbered';

/** A call that waits for a session. `begin` continues the call once the session is open. */
interface Waiting {
  readonly call: Call<never>;
  begin(session: Session): void;
}

const NO_OPTIONS: CallOptions = {};
const NO_COMMAND: readonly Uint8Array[] = [new Uint8Array(0)];
/** A client that was idle for this long opens a new session, as the workers may have forgotten the old one. */
const MAX_IDLE_MILLIS = 600_000;
/**
 * A new session is opened when `Session.span` reaches this value. The span is the number of calls since the oldest
 * unanswered call. The workers must remember the answers to all those calls, so they limit a session's span. This value
 * is below that limit.
 */
const RENEW_AT_SPAN = 150_000;
/** The shortest deadline of the call that opens a session. */
const MIN_OPENING_MILLIS = 5_000;

export class Proposer {
  readonly #calls: Calls;
  readonly #send: Send;
  readonly #isNumbered: boolean;
  readonly #isSynthetic: boolean;
  readonly #pool: CommandPool | undefined;
  readonly #batcher: Batcher<SharedCall>;
  #session: Session | null = null;
  /** Calls that wait until a session is open. */
  #waiting: Waiting[] = [];
  /** Length of `#waiting` after the last removal of calls that have ended. */
  #stillWaiting = 0;
  /** The call that is opening a session; null if none is. */
  #opening: Call<Proposed> | null = null;

  /**
   * `maxCallBytes` returns the size at which the collected commands are sent without waiting for the end of the tick.
   */
  constructor(calls: Calls, maxCallBytes: () => number, send: Send, kind: Kind = 'command', pool?: CommandPool) {
    this.#pool = pool;
    this.#isNumbered = kind === 'command';
    this.#isSynthetic = kind === 'synthetic';
    this.#calls = calls;
    this.#batcher = new Batcher({
      maxBytes: () => maxCallBytes() - SESSION_HEADER_BYTES,
      create: (expectedBytes) => new SharedCall(expectedBytes, pool),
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
    const alone = new SharedCall(ENTRY_HEADER_BYTES + command.length + outOfLineValue.length, this.#pool);
    const applied = alone.add(command);
    alone.commands.addOutOfLineValue(outOfLineValue);
    this.#startShared(alone, options);
    return applied;
  }

  /** The options were checked when the commands were proposed. */
  #startShared(shared: SharedCall, options: ProposeOptions): void {
    this.#calls.startFor<Proposed>(shared, options, (call) => this.#begin(call, shared.commands));
  }

  async proposeBatch(commands: readonly Uint8Array[], options: ProposeOptions = NO_OPTIONS): Promise<AppliedBatch> {
    const encoded = EncodedCommands.of(commands, this.#pool);
    this.flush();
    return await this.#start(encoded, options, (proposed) => asBatchResult(proposed, encoded.count));
  }

  async proposeEncoded(records: Uint8Array, options: ProposeOptions = NO_OPTIONS): Promise<AppliedBatch> {
    const encoded = EncodedCommands.ofEncoded(records, this.#pool);
    this.flush();
    return await this.#start(encoded, options, (proposed) => asLazyResult(proposed, encoded.count));
  }

  /**
   * Proposes commands on behalf of a proposer in another thread, which has checked the options and owns the memory of the
   * commands. When the call has ended, `recipient` gets the error, or the results still encoded.
   */
  proposeFor(commands: EncodedCommands, options: ProposeOptions, recipient: Recipient<Proposed>): void {
    this.#calls.startFor<Proposed>(recipient, options, (call) => this.#begin(call, commands), unlessExpired);
  }

  /** Sends the commands collected in this tick without further delay. Their deadline starts when they are sent. */
  flush(): void {
    this.#batcher.flush();
  }

  #start<T>(commands: EncodedCommands, options: ProposeOptions, convert: (proposed: Proposed) => T): Promise<T> {
    let hasBegun = false;
    const begin = (call: Call<Proposed>): void => {
      hasBegun = true;
      this.#begin(call, commands);
    };
    const answered = this.#calls.start(options, begin, convert, checkProposeOptions);
    if (!hasBegun) commands.release(); // the call was refused because of its options
    return answered;
  }

  #begin(call: Call<Proposed>, commands: EncodedCommands): void {
    call.onEnd(() => commands.release());
    call.isSynthetic = this.#isSynthetic;
    if (!this.#isNumbered) this.#send(call, commands);
    else if (this.#usable(call.beganAt)) this.#number(this.#session as Session, call, commands);
    else this.#wait({ call, begin: (opened) => this.#number(opened, call, commands) });
  }

  /** Resolves when a session is open. Does not ask the cluster if an earlier call has opened one. */
  ready(options: CallOptions = NO_OPTIONS): Promise<void> {
    return this.#calls.start<void>(options, (call) => {
      if (this.#usable(call.beganAt)) call.resolve();
      else this.#wait({ call, begin: () => call.resolve() });
    });
  }

  /** Gives the call its number in `session`, and sends it. */
  #number(session: Session, call: Call<Proposed>, commands: EncodedCommands): void {
    assert(session.span < RENEW_AT_SPAN, 'a session is replaced before it spans more calls than the workers allow');
    session.usedAt = Math.max(session.usedAt, call.beganAt);
    call.assignNumber(session);
    this.#send(call, commands);
  }

  /** True if there is a session in which a new call may be numbered. */
  #usable(now: number): boolean {
    const session = this.#session;
    return (
      session !== null && !session.isExpired && session.span < RENEW_AT_SPAN && now - session.usedAt < MAX_IDLE_MILLIS
    );
  }

  /** Queues a call until a session is open, and begins to open one if necessary. */
  #wait(waiting: Waiting): void {
    this.#waiting.push(waiting);
    // During a long outage, calls time out while they wait. Remove them now and then, so that the list stays bounded.
    if (this.#waiting.length > 2 * this.#stillWaiting + 1024) {
      this.#waiting = this.#waiting.filter(({ call }) => !call.settled);
      this.#stillWaiting = this.#waiting.length;
    }
    if (this.#opening === null) this.#open();
    else waiting.call.waitFor(this.#opening);
  }

  /**
   * Opens a session, and then starts the waiting calls. After a temporary failure, tries again while any call waits.
   */
  #open(): void {
    assert(this.#opening === null, 'only one session is being opened at a time');
    const key = Number.parseInt(randomHex(4), 16);
    let deadlineMillis = MIN_OPENING_MILLIS;
    for (const { call } of this.#waiting) deadlineMillis = Math.max(deadlineMillis, call.remainingMillis);
    const opened = this.#calls.start<Proposed>({ deadlineMillis }, (opening) => {
      // Open the session even if the leader's memory is full. A waiting call may delete data, and so free memory.
      opening.evenIfFull = true;
      this.#opening = opening;
      for (const { call } of this.#waiting) call.waitFor(opening);
      // The session id 0 asks the workers to open a session. The log index of the opening entry becomes the real id.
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
            call.reject(error); // CLOSED: the client or worker was stopped while the session was being opened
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

/**
 * Returns `proposed`, or throws SESSION_EXPIRED if the answer says so. `proposeFor` must check this itself, although
 * another thread decodes the results: this thread owns the session, and must learn of the expiry to open a new one.
 */
function unlessExpired(proposed: Proposed): Proposed {
  firstIndexOf(proposed);
  return proposed;
}

/**
 * True if another attempt to open a session may succeed. That includes STATE_MACHINE_FAILED: the opening entry never
 * reaches the state machine, so it cannot have caused the failure.
 */
const isPassing = (error: unknown): boolean =>
  isScriptoriumError(error) &&
  ['DEADLINE_EXCEEDED', 'DEADLINE_BEFORE_SEND', 'NO_QUORUM', 'STATE_MACHINE_FAILED'].includes(error.code);

/** Copies an error with the outcome `not-executed`, for a call that was never sent because no session was opened. */
const notExecuted = (error: unknown): unknown =>
  isScriptoriumError(error) && error.outcome !== 'not-executed'
    ? new ScriptoriumError(error.code, error.message, { cause: error, outcome: 'not-executed' })
    : error;

/** Settles one command's promise. Passing a rejected promise rejects it, so no `reject` function has to be stored. */
type Resolve = (applied: Applied | Promise<never>) => void;

let newest: Resolve;
/**
 * The function that is passed to `new Promise` for every command. It stores the promise's `resolve` in `newest`. A new
 * closure for each command would cost as much as the promise itself.
 */
const keep = (resolve: Resolve): void => {
  newest = resolve;
};

/**
 * Commands that were proposed one by one, in one tick and with equal options. They travel as one call, with one number,
 * one deadline and one answer, so that each costs only its promise and its result.
 */
class SharedCall implements Recipient {
  readonly commands: EncodedCommands;
  readonly #callers: Resolve[] = [];
  #answered = 0;

  constructor(expectedBytes: number, pool?: CommandPool) {
    this.commands = new EncodedCommands(expectedBytes, 0, pool);
  }

  add(command: Uint8Array): Promise<Applied> {
    this.commands.add(command);
    const promise = new Promise<Applied>(keep);
    this.#callers.push(newest);
    return promise;
  }

  /** Gives each caller its own result or error. If the whole call has failed, as with SESSION_EXPIRED, it throws. */
  resolve(proposed: Proposed): void {
    assert(this.#callers.length === this.commands.count, 'each command of a shared call has one waiting caller');
    const firstIndex = firstIndexOf(proposed);
    const results = new ResultReader(proposed.results, true);
    for (const resolve of this.#callers) {
      const result = results.next();
      resolve(results.failed ? Promise.reject(failureOf(result)) : { index: firstIndex + this.#answered, result });
      this.#answered++;
    }
    // Empty the array, so that minor garbage collections can free the promises. Once V8 has moved an array to the old
    // generation, minor collections keep all that the array refers to, even if the array is unreachable.
    this.#callers.length = 0;
  }

  reject(error: unknown): void {
    this.commands.release(); // needed if the call was refused before it began
    for (const resolve of this.#callers.splice(0).slice(this.#answered)) resolve(Promise.reject(error));
  }
}
