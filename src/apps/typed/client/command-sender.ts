/**
 * Sends calls that wait at the same time, with equal options, as one command. A worker first checks their inputs, and
 * only those that pass are proposed. Checks run side by side, but commands are proposed in the order of the calls.
 */

import { Calls, DEFAULT_DEADLINE_MILLIS, type Call as Wait } from '../../../node/client/calls.ts';
import {
  type CallOptions,
  isScriptoriumError,
  type LogService,
  MAX_ENTRY_BYTES,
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

/** More calls save nothing, and the next group is checked while this one is replicated. */
const MAX_GROUP_CALLS = 1024;
/** At most this much of a command is neither name, key nor input. */
const FRAMING_BYTES = 7;

interface Waiting extends Call {
  readonly hasInput: boolean;
  resolve(result: unknown): void;
  reject(error: unknown): void;
}

interface Group {
  readonly options: ProposeOptions;
  calls: Waiting[];
  bytes: number;
}

/** A group that waits for its check, or for that of an earlier group. */
interface Queued {
  readonly group: Group;
  /** Ends with the deadline or the signal of the group, as long as nothing is proposed. */
  readonly wait: Wait<void>;
  isChecked: boolean;
  /** The calls as the check has encoded them, if all have passed. */
  command?: Uint8Array;
}

export class CommandSender {
  readonly #service: LogService;
  readonly #waits = new Calls();
  #gathering: Group | null = null;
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
    const group = this.#groupFor(bytes, options);
    group.bytes += bytes;
    return new Promise((resolve, reject) => group.calls.push({ name, key, input, hasInput, resolve, reject }));
  }

  #groupFor(bytes: number, { deadlineMillis, signal, evenIfFull }: ProposeOptions): Group {
    const group = this.#gathering;
    if (group === null) systemClock.afterThis(() => this.#depart());
    else {
      const { options } = group;
      const fits = group.bytes + bytes <= MAX_ENTRY_BYTES && group.calls.length < MAX_GROUP_CALLS;
      const isAlike =
        options.deadlineMillis === deadlineMillis && options.signal === signal && options.evenIfFull === evenIfFull;
      if (fits && isAlike) return group;
      this.#depart();
    }
    this.#gathering = { options: { deadlineMillis, signal, evenIfFull } as ProposeOptions, calls: [], bytes: 0 };
    return this.#gathering;
  }

  #depart(): void {
    const group = this.#gathering;
    if (group === null) return;
    this.#gathering = null;
    const isChecked = group.calls.every(({ name, hasInput }) => !hasInput && this.#needNoInput.has(name));
    if (isChecked && this.#queue.size === 0) return void this.#propose(group.calls, group.options);
    const { evenIfFull: _, ...options } = group.options;
    let queued: Queued | undefined;
    const waited = this.#waits.start<void>(options, (wait) => {
      queued = { group, wait, isChecked };
      this.#queue.add(queued);
      if (!isChecked) void this.#check(queued, options);
    });
    waited.catch((error: unknown) => {
      for (const { reject } of group.calls) reject(error);
      if (queued !== undefined) this.#queue.delete(queued);
      this.#proposeChecked();
    });
  }

  async #check(queued: Queued, options: CallOptions): Promise<void> {
    const { group, wait } = queued;
    try {
      const query = encodeCalls(TYPED_QUERY.check, group.calls);
      const answer = await this.#service.read(query, options);
      if (haveAllPassed(answer))
        queued.command = Buffer.concat([Uint8Array.of(TYPED_COMMAND.calls), query.subarray(1)]);
      else {
        const outcomes = decodeOutcomes(answer, group.calls.length);
        group.calls = group.calls.filter((call, at) => passes(call, outcomes[at] as CallOutcome));
      }
    } catch (error) {
      return wait.reject(notExecuted(readFailure(error)));
    }
    for (const { name, key, hasInput } of group.calls) if (!hasInput && key === '') this.#needNoInput.add(name);
    queued.isChecked = true;
    this.#proposeChecked();
  }

  #proposeChecked(): void {
    for (const queued of this.#queue) {
      const { group, wait, isChecked } = queued;
      if (!isChecked && !wait.settled) return;
      this.#queue.delete(queued);
      if (wait.settled) continue;
      const deadlineMillis = wait.remainingMillis;
      wait.resolve();
      if (group.calls.length > 0) void this.#propose(group.calls, { ...group.options, deadlineMillis }, queued.command);
    }
  }

  async #propose(
    calls: readonly Waiting[],
    options: ProposeOptions,
    command = encodeCalls(TYPED_COMMAND.calls, calls),
  ): Promise<void> {
    const deadlineAt = systemClock.now() + (options.deadlineMillis ?? DEFAULT_DEADLINE_MILLIS);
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
    if (deferred.length > 0)
      void this.#propose(deferred, { ...options, deadlineMillis: Math.max(0, deadlineAt - systemClock.now()) });
  }
}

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
