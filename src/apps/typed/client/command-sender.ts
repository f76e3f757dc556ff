/**
 * Sends calls that wait at the same time, with equal options, as one command. A worker first checks their inputs, and
 * only those that pass are proposed. Checks run side by side, but commands are proposed in the order of the calls.
 */

import {
  Batcher,
  DEFAULT_DEADLINE_MILLIS,
  isScriptoriumError,
  type LogService,
  MAX_ENTRY_BYTES,
  onAbort,
  type ProposeOptions,
  ScriptoriumError,
  systemClock,
} from '../../../service.ts';
import { inDoubt } from '../../logs/client/sender.ts';
import {
  type Call,
  type CallOutcome,
  decodeOutcomes,
  encodeCalls,
  haveAllPassed,
  OUTCOME,
  TYPED_COMMAND,
  TYPED_QUERY,
} from '../format/calls.ts';
import { notTypedIfUnreadable, readFailure, resultOf } from './outcomes.ts';

/** More calls save nothing, and the next batch is checked while this one is replicated. */
const MAX_BATCH_CALLS = 1024;
/** At most this much of a command is neither name, key nor input. */
const FRAMING_BYTES = 7;

interface Waiting extends Call {
  readonly hasInput: boolean;
  resolve(result: unknown): void;
  reject(error: unknown): void;
}

/** A batch that waits for its check, or for that of an earlier batch. */
interface Queued {
  calls: Waiting[];
  readonly options: ProposeOptions;
  readonly deadlineAt: number;
  cancelAbort?: () => void;
  cancelTimer?: () => void;
  isChecked: boolean;
  /** The calls as the check has encoded them, if all have passed. */
  command?: Uint8Array;
}

export class CommandSender {
  readonly #service: LogService;
  readonly #batcher = new Batcher<Waiting[]>({
    maxBytes: () => MAX_ENTRY_BYTES,
    maxItems: MAX_BATCH_CALLS,
    create: () => [],
    send: (calls, options) => this.#enqueue(calls, options),
  });
  readonly #queue = new Set<Queued>();
  /** Commands that have passed a check without an input. Such a call needs no other. */
  readonly #needNoInput = new Set<string>();

  constructor(service: LogService) {
    this.#service = service;
  }

  send({ name, key, input }: Call, hasInput: boolean, options: ProposeOptions): Promise<unknown> {
    const bytes = FRAMING_BYTES + name.length + (key === '' ? 0 : Buffer.byteLength(key)) + input.length;
    if (bytes > MAX_ENTRY_BYTES)
      throw new ScriptoriumError(
        'TOO_LARGE',
        `a call of ${name} takes ${bytes} bytes, the bound is ${MAX_ENTRY_BYTES}`,
      );
    const calls = this.#batcher.batchFor(bytes, options);
    return new Promise((resolve, reject) => calls.push({ name, key, input, hasInput, resolve, reject }));
  }

  #enqueue(calls: Waiting[], options: ProposeOptions): void {
    const needsCheck = calls.some(({ name, hasInput }) => hasInput || !this.#needNoInput.has(name));
    if (!needsCheck && this.#queue.size === 0) return void this.#propose(calls, options);
    const queued: Queued = { calls, options, deadlineAt: deadlineOf(options), isChecked: false };
    const abort = (): void => this.#fail(queued, notSent('aborted'));
    this.#queue.add(queued);
    queued.cancelAbort = onAbort(options.signal, abort);
    if (options.signal?.aborted === true) abort();
    else if (needsCheck) void this.#check(queued);
    else this.#checked(queued);
  }

  async #check(queued: Queued): Promise<void> {
    const { evenIfFull: _, ...options } = queued.options;
    try {
      const query = encodeCalls(TYPED_QUERY.check, queued.calls);
      const answer = await this.#service.read(query, options);
      if (haveAllPassed(answer))
        queued.command = Buffer.concat([Uint8Array.of(TYPED_COMMAND.calls), query.subarray(1)]);
      else {
        const outcomes = decodeOutcomes(answer, queued.calls.length);
        queued.calls = queued.calls.filter((call, at) => passes(call, outcomes[at] as CallOutcome));
      }
    } catch (error) {
      return this.#fail(queued, notExecuted(readFailure(error)));
    }
    for (const { name, key, hasInput } of queued.calls) if (!hasInput && key === '') this.#needNoInput.add(name);
    this.#checked(queued);
  }

  /** A check ends at the deadline by itself, so only a batch that still waits after its check needs a timer. */
  #checked(queued: Queued): void {
    queued.isChecked = true;
    this.#proposeChecked();
    if (!this.#queue.has(queued)) return;
    const expire = (): void => this.#fail(queued, notSent('the deadline passed'));
    queued.cancelTimer = systemClock.setTimer(millisUntil(queued.deadlineAt), expire);
  }

  #fail(queued: Queued, error: unknown): void {
    this.#dequeue(queued);
    for (const { reject } of queued.calls) reject(error);
    this.#proposeChecked();
  }

  #dequeue(queued: Queued): void {
    this.#queue.delete(queued);
    queued.cancelAbort?.();
    queued.cancelTimer?.();
  }

  #proposeChecked(): void {
    for (const queued of this.#queue) {
      const { calls, options, deadlineAt, isChecked, command } = queued;
      if (!isChecked) return;
      this.#dequeue(queued);
      if (calls.length > 0) void this.#propose(calls, { ...options, deadlineMillis: millisUntil(deadlineAt) }, command);
    }
  }

  async #propose(
    calls: readonly Waiting[],
    options: ProposeOptions,
    command = encodeCalls(TYPED_COMMAND.calls, calls),
  ): Promise<void> {
    const deadlineAt = deadlineOf(options);
    const deferred: Waiting[] = [];
    try {
      const { result } = await this.#service.propose(command, options);
      const outcomes = decodeOutcomes(result, calls.length);
      for (const [at, call] of calls.entries()) {
        const outcome = outcomes[at] as CallOutcome;
        // A deploy has changed the command since its check.
        if (outcome.status === OUTCOME.invalid || outcome.status === OUTCOME.unknown)
          this.#needNoInput.delete(call.name);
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

const notSent = (why: string): ScriptoriumError =>
  new ScriptoriumError('DEADLINE_BEFORE_SEND', `${why} before the command could be sent`);

/** Rejects the call unless it has passed its check. */
function passes(call: Waiting, outcome: CallOutcome): boolean {
  try {
    resultOf(call.name, outcome);
    return true;
  } catch (error) {
    call.reject(notTypedIfUnreadable(error));
    return false;
  }
}

function settle(call: Waiting, outcome: CallOutcome): void {
  try {
    call.resolve(resultOf(call.name, outcome));
  } catch (error) {
    call.reject(error);
  }
}

/** However a check fails, its command was not sent. */
function notExecuted(error: unknown): unknown {
  if (!isScriptoriumError(error) || error.outcome === 'not-executed') return error;
  const code = error.code === 'DEADLINE_EXCEEDED' || error.code === 'ABORTED' ? 'DEADLINE_BEFORE_SEND' : error.code;
  const message = `the command was not sent, because its input could not be checked (${error.code})`;
  return new ScriptoriumError(code, message, { outcome: 'not-executed', cause: error });
}
