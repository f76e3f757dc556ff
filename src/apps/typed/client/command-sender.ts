/**
 * Sends a client's command calls to a typed state machine. Calls that wait at the same time, and have equal options,
 * are encoded together as one log entry.
 *
 * A byte-level state machine could mistake such an entry for one of its own commands. So the first calls of a client
 * are held back until a `describe` query has shown that the cluster runs a typed machine.
 */

import { systemClock } from '../../../base/clock.ts';
import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import { MAX_ENTRY_BYTES } from '../../../core/limits.ts';
import { Batcher } from '../../../net/rpc/batcher.ts';
import { DEFAULT_DEADLINE_MILLIS, type LogService, type ProposeOptions } from '../../../node/client/log-service.ts';
import { inDoubt } from '../../logs/client/sender.ts';
import { type Call, type CallOutcome, decodeOutcomes, encodeCalls, OUTCOME, TYPED_COMMAND } from '../format/calls.ts';
import { utf8Length } from '../values/text.ts';
import { describeMachine, resultOf } from './outcomes.ts';

/**
 * The most calls in one log entry. Larger batches are no faster. With this limit, a heavy load is split into several
 * batches, so the cluster can replicate one batch while it applies another.
 */
const MAX_BATCH_CALLS = 256;
/**
 * The maximum encoding overhead of a call: 6 bytes for the lengths of its name, key and input, and the 1 byte with
 * which the whole log entry begins (see `encodeCalls`).
 */
const FRAMING_BYTES = 7;

/** A call whose promise is not settled yet. */
interface Waiting extends Call {
  resolve(result: unknown): void;
  reject(error: unknown): void;
}

/** A batch that is held back until the machine is known to be typed. */
interface Queued {
  readonly calls: Waiting[];
  readonly options: ProposeOptions;
  readonly deadlineAt: number;
}

export class CommandSender {
  readonly #service: LogService;
  readonly #batcher = new Batcher<Waiting[]>({
    maxBytes: () => MAX_ENTRY_BYTES,
    maxItems: MAX_BATCH_CALLS,
    create: () => [],
    send: (calls, options) => void (this.#isTyped ? this.#propose(calls, options) : this.#askFirst(calls, options)),
  });
  /** The batches that are held back until `#isTyped` is true, oldest first. */
  readonly #queue = new Set<Queued>();
  /** Whether the cluster has confirmed that its state machine is typed. */
  #isTyped = false;

  constructor(service: LogService) {
    this.#service = service;
  }

  send({ name, key, input }: Call, options: ProposeOptions): Promise<unknown> {
    const bytes = FRAMING_BYTES + name.length + utf8Length(key) + input.length;
    if (bytes > MAX_ENTRY_BYTES)
      throw new ScriptoriumError(
        'TOO_LARGE',
        `the call of ${name} is too large: it needs ${bytes} bytes, but the limit is ${MAX_ENTRY_BYTES}`,
      );
    const calls = this.#batcher.batchFor(bytes, options);
    return new Promise((resolve, reject) => calls.push({ name, key, input, resolve, reject }));
  }

  /**
   * Checks that the machine is typed, and then proposes the calls. Each held batch sends its own `describe` query, so
   * that the batch's own deadline and signal apply. The first successful answer releases all held batches.
   */
  async #askFirst(calls: Waiting[], options: ProposeOptions): Promise<void> {
    const { evenIfFull: _, ...readOptions } = options;
    const own = { calls, options, deadlineAt: deadlineOf(options) };
    this.#queue.add(own);
    try {
      await describeMachine(this.#service, readOptions);
    } catch (error) {
      if (this.#queue.delete(own)) for (const { reject } of calls) reject(notExecuted(error));
      return;
    }
    this.#isTyped = true;
    for (const queued of this.#queue)
      void this.#propose(queued.calls, { ...queued.options, deadlineMillis: millisUntil(queued.deadlineAt) });
    this.#queue.clear();
  }

  /**
   * Proposes one batch and settles its calls. If the results of one log entry grow too large, the state machine defers
   * the entry's remaining calls. Deferred calls have not run, so this method proposes them again.
   */
  async #propose(calls: readonly Waiting[], options: ProposeOptions): Promise<void> {
    const deadlineAt = deadlineOf(options);
    const deferred: Waiting[] = [];
    try {
      const { result } = await this.#service.propose(encodeCalls(TYPED_COMMAND.calls, calls), options);
      const outcomes = decodeOutcomes(result, calls.length);
      for (let at = 0; at < calls.length; at++) {
        const call = calls[at] as Waiting;
        const outcome = outcomes[at] as CallOutcome;
        if (outcome.status === OUTCOME.deferred) deferred.push(call);
        else settle(call, outcome);
      }
    } catch (error) {
      for (const { reject } of calls) reject(inDoubt(error));
    }
    if (deferred.length > 0) void this.#propose(deferred, { ...options, deadlineMillis: millisUntil(deadlineAt) });
  }
}

const deadlineOf = ({ deadlineMillis = DEFAULT_DEADLINE_MILLIS }: ProposeOptions): number =>
  systemClock.now() + deadlineMillis;

/**
 * Returns the time left until `deadlineAt`, rounded up to whole milliseconds. Proposals are sent together only if their
 * options are equal, and unrounded times would rarely give the same `deadlineMillis`.
 */
const millisUntil = (deadlineAt: number): number => Math.max(0, Math.ceil(deadlineAt - systemClock.now()));

function settle(call: Waiting, outcome: CallOutcome): void {
  try {
    call.resolve(resultOf(call.name, outcome));
  } catch (error) {
    call.reject(error);
  }
}

/** Converts an error of the `describe` query into an error of the held command, which was certainly not sent. */
function notExecuted(error: unknown): unknown {
  if (!isScriptoriumError(error) || error.outcome === 'not-executed') return error;
  const code = error.code === 'DEADLINE_EXCEEDED' || error.code === 'ABORTED' ? 'DEADLINE_BEFORE_SEND' : error.code;
  const message = `the command was not sent, because the client could not check the cluster's state machine (${error.code})`;
  return new ScriptoriumError(code, message, { outcome: 'not-executed', cause: error });
}
