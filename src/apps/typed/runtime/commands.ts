/**
 * Runs the command calls and due timers of a log entry in a typed state machine. Each call is atomic: its changes to
 * the state, its timers and its events all take effect, or none does. Idempotency keys are checked here too.
 */

import type { EntryContext } from '../../../node/machine/contract.ts';
import type { Entry } from '../../../node/machine/entry.ts';
import { rethrowFailedAllocation } from '../../../node/machine/failed-allocation.ts';
import { type Call, type CallOutcome, hasErrorMessage, OUTCOME } from '../format/calls.ts';
import type { CommandContext, Handler, TimerOptions } from '../format/definition.ts';
import type { Timer } from '../timers/queue.ts';
import { decodeValue, encodeValue } from '../values/index.ts';
import { OTHER_CODE } from './code-history.ts';
import { validatedWhole } from './dropped-fields.ts';
import { idOfCall } from './keys.ts';
import {
  checkInput,
  checkShardKey,
  describeThrown,
  outcomeOf,
  outcomeOfThrown,
  Rejection,
  returned,
  validated,
} from './outcomes.ts';
import type { Parts } from './parts.ts';
import type { ConfiguredDefinition } from './settings.ts';

/**
 * The message for a command that emits events while too many records of named logs wait to be flushed to a data blob.
 * ("Packed" is an older word for "flushed".) The text is a replicated result, so it must never change.
 */
const FLUSH_LAGS = 'records of named logs wait to be packed; slow down and retry';

const MAX_OUTCOME_BYTES = 1024 * 1024;
/**
 * Keeps an entry's result within `MAX_RESULT_BYTES` (4 MiB). Once the outcomes exceed 2.5 MiB, the entry's later calls
 * are deferred: they do not run, and the client sends them again. The margin of 1.5 MiB has room for one outcome of the
 * largest size, all error messages, and the outcomes of the deferred calls.
 */
const ENOUGH_RESULT_BYTES = 2.5 * 1024 * 1024;
/**
 * Limits the total size of the error messages of one entry. A message may quote an error of Node.js, so its length may
 * differ between workers. Messages must therefore not count towards `ENOUGH_RESULT_BYTES`, or workers could defer
 * different calls.
 */
const MAX_MESSAGE_BYTES = 256 * 1024;
/** Replaces the error messages beyond `MAX_MESSAGE_BYTES`. */
const MESSAGE_OMITTED = 'too many errors to tell';

const DEFERRED = outcomeOf(OUTCOME.deferred, 'the results before it have filled the entry');
const withMessageOmitted = (status: number): CallOutcome =>
  outcomeOf(status, status === OUTCOME.invalid ? [{ message: MESSAGE_OMITTED, path: [] }] : MESSAGE_OMITTED);
const isNotId = (key: string): boolean => key !== 'id';
const overloaded = (why: string): CallOutcome => outcomeOf(OUTCOME.overloaded, why);

export function unknownName(kind: string, name: string, known: object): Rejection {
  const names = Object.keys(known).slice(0, 50).join(', ') || 'none';
  return new Rejection(OUTCOME.unknown, `the state machine has no ${kind} ${name}; it has ${names}`);
}

export function timerHandler({ timers, commands }: ConfiguredDefinition, name: string): Handler {
  const handler = timers[name] ?? commands[name];
  if (handler === undefined) throw unknownName('timer or command', name, { ...timers, ...commands });
  return handler;
}

export class Commands {
  readonly #definition: ConfiguredDefinition;
  readonly #parts: Parts;
  readonly #context: CommandContext;
  /** The log entry of the running handler; null while no handler runs. */
  #entry: EntryContext | null = null;
  /** False while the calls of an entry are meant for other code. They then only get the outcomes of known keys. */
  #mayRun = true;

  constructor(definition: ConfiguredDefinition, parts: Parts) {
    this.#definition = definition;
    this.#parts = parts;
    const entry = (): EntryContext => {
      if (this.#entry === null) throw new Error('the context of a command is used after the command has ended');
      return this.#entry;
    };
    // The methods are arrow functions, so that a handler may destructure its context.
    this.#context = Object.freeze({
      settings: definition.context.settings,
      log: parts.recorder.log,
      get now() {
        return entry().timestampMillis;
      },
      get index() {
        return entry().index;
      },
      random: () => entry().random(),
      after: (millis: number, name: string, input?: unknown, options?: TimerOptions) =>
        this.#after(entry(), millis, name, input, options),
      cancel: (id: string) => entry() && parts.timers.cancel(id),
      emit: (log: string, event: unknown) => parts.events.emit(log, event, entry().timestampMillis),
    });
  }

  /** Runs the calls of one entry in order, and returns an outcome for each. */
  call(calls: readonly Call[], entry: Entry): CallOutcome[] {
    let bytes = 0;
    let messageBytes = 0;
    this.#mayRun = this.#parts.codes.admits(calls[0]);
    const { recorder } = this.#parts;
    return calls.map((call, position) => {
      if (bytes > ENOUGH_RESULT_BYTES) return DEFERRED;
      recorder.beginCall(call);
      const outcome = this.#call(call, entry);
      recorder.endCall(call.name, outcome.status, position);
      if (hasErrorMessage(outcome.status)) {
        messageBytes += outcome.value.length;
        return messageBytes > MAX_MESSAGE_BYTES ? withMessageOmitted(outcome.status) : outcome;
      }
      bytes += outcome.value.length;
      return outcome;
    });
  }

  /** Runs the timers that are due at the time of `entry`. */
  fireDue(entry: Entry): void {
    const { recorder } = this.#parts;
    const fire = (timer: Timer): void => {
      const { command, input } = timer;
      recorder.beginTimer(timer);
      try {
        this.#run(timerHandler(this.#definition, command), { name: command, key: '', input }, entry, true);
      } catch (error) {
        rethrowFailedAllocation(error);
        recorder.threw(error);
        recorder.endTimer(timer, OUTCOME.failed);
        throw error instanceof Rejection ? error : new Error(describeThrown(error));
      }
      recorder.endTimer(timer, OUTCOME.returned);
    };
    this.#parts.timers.fireDue(entry.timestampMillis, fire);
  }

  /** Returns the outcome that the call would have, and changes nothing. The dry run of a deploy uses this. */
  rehearse(handler: Handler, call: Call, entry: Entry, isTimer: boolean): CallOutcome {
    try {
      return this.#run(handler, call, entry, isTimer, true);
    } catch (error) {
      return outcomeOfUndone(error, call.name);
    }
  }

  /** Runs one call, unless its idempotency key is already known, or finds no room. */
  #call(call: Call, entry: Entry): CallOutcome {
    if (call.key === '') return this.#attempt(call, entry);
    const { keys } = this.#parts;
    const id = idOfCall(call);
    const earlier = keys.recall(call, id, entry.timestampMillis);
    if (earlier !== null) return earlier;
    const outcome = this.#attempt(call, entry);
    keys.remember(call, id, outcome, entry.timestampMillis);
    return outcome;
  }

  #attempt(call: Call, entry: Entry): CallOutcome {
    if (!this.#mayRun) return OTHER_CODE;
    const { name } = call;
    const { commands } = this.#definition;
    try {
      const handler = commands[name];
      if (handler === undefined) throw unknownName('command', name, commands);
      return this.#run(handler, call, entry, false);
    } catch (error) {
      this.#parts.recorder.threw(error instanceof Ended ? error.thrown : error);
      return outcomeOfUndone(error, name);
    }
  }

  /** Runs a handler in a transaction, and commits its state, timers and events. If this throws, nothing has changed. */
  #run(handler: Handler, call: Call, entry: Entry, isTimer: boolean, isRehearsal = false): CallOutcome {
    const { store, timers, events, kept } = this.#parts;
    const { name } = call;
    // As long as `kept` holds the state from before a migration, record each call, so that a rollback can replay it.
    const trace = kept.isEmpty ? null : kept.trace(entry);
    // Only a client can be told of a dropped field. A timer's input was accepted when the timer was set.
    const mustKeepFields = !isTimer && !isRehearsal;
    const input = mustKeepFields
      ? validatedWhole(handler, name, call.input, entry)
      : validated(handler, name, decodeValue(call.input));
    if (!isTimer && !isRehearsal) checkShardKey(this.#definition, this.#parts.placement, name, input);
    let outcome: CallOutcome;
    this.#entry = entry;
    try {
      const change = (state: unknown): CallOutcome => {
        let result: unknown;
        try {
          result =
            trace === null
              ? handler.run(state as never, input as never, this.#context as never)
              : trace.run(handler, state, input, this.#context);
        } catch (error) {
          throw isTimer && !isRehearsal ? error : new Ended(outcomeOfThrown(error, name, MAX_OUTCOME_BYTES), error);
        }
        // Undo a command that emits events while too many records wait to be flushed. This check never fails a timer,
        // because timers do not fire while that backlog lasts.
        if (events.mustWait) throw new Ended(overloaded(FLUSH_LAGS));
        // Discard a timer's result, so that it cannot exceed the size limit. A handler can return a large value by
        // accident: `state.free.add(seat)` returns the whole Set.
        return returned(isTimer && !(result instanceof Promise) ? undefined : result, MAX_OUTCOME_BYTES);
      };
      if (isRehearsal) throw new Ended(store.rehearse(change));
      outcome = store.transact(change);
    } catch (error) {
      timers.rollBack();
      events.discard();
      // If the handler overflowed the stack, it may have called `random` more often on a worker with a larger stack.
      // Reseed, so that later calls get the same random numbers on all workers.
      entry.reseed();
      throw error;
    } finally {
      this.#entry = null;
    }
    timers.commit();
    events.commit(entry);
    if (!kept.isEmpty) kept.ran(call, isTimer, entry, trace, outcome.value);
    return outcome;
  }

  #after(entry: EntryContext, millis: number, name: string, input: unknown, options: TimerOptions = {}): void {
    const bytes = encodeValue(input, 'input');
    try {
      checkInput(timerHandler(this.#definition, name), name, decodeValue(bytes));
    } catch (error) {
      // The machine's code passed a bad name or input. Do not report that as invalid input of the client's call.
      throw error instanceof Rejection ? new TypeError(`after: ${error.message}`) : error;
    }
    if (typeof options !== 'object' || Object.keys(options).some(isNotId))
      throw new TypeError('after: the options are { id }');
    this.#parts.timers.after(entry.timestampMillis, millis, name, bytes, options.id);
  }
}

const outcomeOfUndone = (error: unknown, name: string): CallOutcome =>
  error instanceof Ended ? error.outcome : outcomeOfThrown(error, name, MAX_OUTCOME_BYTES);

/**
 * Thrown to undo a transaction and deliver an outcome. It does not extend Error, because refusals are common and
 * capturing a stack trace is slow.
 */
class Ended {
  readonly outcome: CallOutcome;
  /** What the handler has thrown, if anything. */
  readonly thrown: unknown;

  constructor(outcome: CallOutcome, thrown?: unknown) {
    this.outcome = outcome;
    this.thrown = thrown;
  }
}
