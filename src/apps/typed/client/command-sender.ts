/**
 * Sends calls that wait at the same time, with equal options, as one command. Another kind of state machine might take those
 * bytes for a command of its own, so a client's first calls wait until the cluster has said that its machine is typed.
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

/** More calls save nothing, and the next batch is replicated while this one is applied. */
const MAX_BATCH_CALLS = 256;
/** At most this much of a command is neither name, key nor input. */
const FRAMING_BYTES = 7;

interface Waiting extends Call {
  resolve(result: unknown): void;
  reject(error: unknown): void;
}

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
  /** The batches that wait for `#isTyped`, in the order of their calls. */
  readonly #queue = new Set<Queued>();
  #isTyped = false;

  constructor(service: LogService) {
    this.#service = service;
  }

  send({ name, key, input }: Call, options: ProposeOptions): Promise<unknown> {
    const bytes = FRAMING_BYTES + name.length + utf8Length(key) + input.length;
    if (bytes > MAX_ENTRY_BYTES)
      throw new ScriptoriumError(
        'TOO_LARGE',
        `a call of ${name} takes ${bytes} bytes, the bound is ${MAX_ENTRY_BYTES}`,
      );
    const calls = this.#batcher.batchFor(bytes, options);
    return new Promise((resolve, reject) => calls.push({ name, key, input, resolve, reject }));
  }

  /** Each batch asks by itself, so that it ends at its own deadline or signal. The first answer sends them all. */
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

/** Whole milliseconds, so that batches that leave together can have equal options, and share a call. */
const millisUntil = (deadlineAt: number): number => Math.max(0, Math.ceil(deadlineAt - systemClock.now()));

function settle(call: Waiting, outcome: CallOutcome): void {
  try {
    call.resolve(resultOf(call.name, outcome));
  } catch (error) {
    call.reject(error);
  }
}

/** However the question fails, the command was not sent. */
function notExecuted(error: unknown): unknown {
  if (!isScriptoriumError(error) || error.outcome === 'not-executed') return error;
  const code = error.code === 'DEADLINE_EXCEEDED' || error.code === 'ABORTED' ? 'DEADLINE_BEFORE_SEND' : error.code;
  const message = `the command was not sent, because the cluster did not say which state machine it has (${error.code})`;
  return new ScriptoriumError(code, message, { outcome: 'not-executed', cause: error });
}
