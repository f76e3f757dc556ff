/**
 * Sends a client's command calls to a typed state machine. Calls that wait at the same time, and have equal options,
 * are encoded together as one log entry.
 *
 * No call is sent until the client knows which code runs (code-check.ts). There are two reasons:
 * - A byte-level state machine could mistake the entry for one of its own commands.
 * - The running code may lack a command, or have it in another revision than the caller's code. Such a call is *parked* until the
 *   deploy, and does not hold up the calls of other commands.
 *
 * If other code has taken over since the client last asked, an entry comes back unexecuted. The client then *holds* all
 * calls until it has decided anew, and sends them in the order in which they were made.
 */

import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import { MAX_ENTRY_BYTES } from '../../../core/limits.ts';
import { Batcher } from '../../../net/rpc/batcher.ts';
import { Calls } from '../../../node/client/calls.ts';
import type { LogService, ProposeOptions } from '../../../node/client/log-service.ts';
import { inDoubt } from '../../logs/client/sender.ts';
import {
  bytesOfCall,
  type Call,
  type CallOutcome,
  CODE_ANNOTATION_BYTES,
  decodeOutcomes,
  encodeCalls,
  NO_CODE,
  OUTCOME,
  TYPED_COMMAND,
} from '../format/calls.ts';
import { CodeCheck, type Decision, deadlineOf, optionsUntil } from './code-check.ts';
import { resultOf } from './outcomes.ts';
import { noteStageTimes } from './spans.ts';

/**
 * The most calls in one log entry. Larger batches are no faster. With this limit, a heavy load is split into several
 * batches, so the cluster can replicate one batch while it applies another.
 */
const MAX_BATCH_CALLS = 256;
/** A log entry begins with one byte for its kind (see `encodeCalls`). Any call may be the first of its entry. */
const KIND_BYTES = 1;

/**
 * A call whose promise is not settled yet.
 *
 * It is a class, because V8 watches how long the objects of each object literal live. After one stall of the cluster,
 * it would allocate all later calls in the old generation. There they would keep their promises and inputs until the
 * next full collection, which costs the application tens of MiB under load.
 */
class Waiting implements Call {
  readonly name: string;
  readonly key: string;
  readonly input: Uint8Array;
  readonly annotations: Call['annotations'];
  readonly resolve: (result: unknown) => void;
  readonly reject: (error: unknown) => void;

  constructor(call: Call, resolve: Waiting['resolve'], reject: Waiting['reject']) {
    this.name = call.name;
    this.key = call.key;
    this.input = call.input;
    this.annotations = call.annotations;
    this.resolve = resolve;
    this.reject = reject;
  }
}

/** Calls that were made together, with equal options. */
interface Batch {
  readonly calls: Waiting[];
  readonly options: ProposeOptions;
  readonly deadlineAt: number;
  /** Batches are numbered in the order in which their calls were made. The parts of a batch keep its number. */
  readonly number: number;
}

export class CommandSender {
  readonly #service: LogService & { flushCommands?(): void };
  readonly #check: CodeCheck;
  /** The most bytes that the calls of one entry may take, which leaves room for the annotation `code`. */
  readonly #maxBytes: number;
  readonly #batcher = new Batcher<Waiting[]>({
    maxBytes: () => this.#maxBytes,
    maxItems: MAX_BATCH_CALLS,
    create: () => [],
    send: (calls, options) =>
      this.#dispatch({ calls, options, deadlineAt: deadlineOf(options), number: ++this.#batches }),
  });
  /** The batches that are held back until the client knows which code runs. */
  readonly #held = new Set<Batch>();
  /** The batches of new and revised commands that wait for a deploy. Later batches may overtake them until it comes. */
  readonly #parked = new Set<Batch>();
  /** The decision under which batches are proposed. Null until the first batch is released. */
  #decision: Decision | null = null;
  #batches = 0;
  /** How many batches were proposed under `#decision`, and may still come back unexecuted. */
  #unanswered = 0;
  readonly #waits = new Calls();
  /** The held batches that wait for `#unanswered` to reach 0. */
  readonly #untilAnswered = new Set<{ resolve(): void }>();

  constructor(service: LogService, check = new CodeCheck(service, null)) {
    this.#service = service;
    this.#check = check;
    this.#maxBytes = MAX_ENTRY_BYTES - (check.hasOwnCode ? CODE_ANNOTATION_BYTES : 0);
  }

  send(call: Call, options: ProposeOptions): Promise<unknown> {
    const bytes = KIND_BYTES + bytesOfCall(call);
    if (bytes > this.#maxBytes)
      throw new ScriptoriumError(
        'TOO_LARGE',
        `the call of ${call.name} is too large: it needs ${bytes} bytes, but the limit is ${this.#maxBytes}`,
      );
    const calls = this.#batcher.batchFor(bytes, options);
    return new Promise((resolve, reject) => calls.push(new Waiting(call, resolve, reject)));
  }

  #dispatch(batch: Batch): void {
    const decision = this.#decision;
    if (decision !== null && decision === this.#check.decision && this.#held.size === 0)
      this.#route(batch, decision, batch.options);
    else void this.#hold(batch);
  }

  /**
   * Holds a batch back until the client has decided which calls may run. Each held batch waits within its own deadline
   * and signal. The first batch whose wait ends releases all held batches.
   */
  async #hold(batch: Batch): Promise<void> {
    this.#held.add(batch);
    try {
      while (this.#held.has(batch)) {
        const decision = await this.#check.decide(optionsUntil(batch.deadlineAt, batch.options));
        if (!this.#held.has(batch)) return;
        if (decision === this.#decision || this.#unanswered === 0) this.#release(decision);
        else await this.#allAnswered(batch);
      }
    } catch (error) {
      if (this.#held.delete(batch)) for (const { reject } of batch.calls) reject(notExecuted(error));
    }
  }

  /**
   * Waits until all batches that were proposed under the previous decision are answered. Such a batch may come back
   * unexecuted, and must then be sent again before any later batch.
   */
  #allAnswered({ deadlineAt, options }: Batch): Promise<void> {
    return this.#waits.start<void>(optionsUntil(deadlineAt, options), (wait) => {
      this.#untilAnswered.add(wait);
      wait.onEnd(() => this.#untilAnswered.delete(wait));
    });
  }

  #release(decision: Decision): void {
    const sets = decision === this.#decision ? [this.#held] : [this.#held, this.#parked];
    const batches = sets.flatMap((set) => [...set]).sort((one, other) => one.number - other.number);
    for (const set of sets) set.clear();
    this.#decision = decision;
    for (const batch of batches) this.#route(batch, decision, remainingOptions(batch));
  }

  /** Proposes the calls that may run under `decision`, and parks the others. */
  #route(whole: Batch, decision: Decision, options: ProposeOptions): void {
    const { whyHeld } = decision;
    let batch = whole;
    if (whyHeld !== null) {
      const isChanged = ({ name }: Call): boolean => whyHeld('command', name) !== null;
      const changed = batch.calls.filter(isChanged);
      if (changed.length > 0) void this.#park({ ...batch, calls: changed }, decision);
      batch = { ...batch, calls: batch.calls.filter((call) => !isChanged(call)) };
    }
    if (batch.calls.length > 0) void this.#run(batch, decision, options);
  }

  async #run(batch: Batch, decision: Decision, options: ProposeOptions): Promise<void> {
    this.#unanswered++;
    const calls = await this.#propose(batch, decision.running, options);
    batch.calls.length = 0; // a batch in the old generation would keep its calls alive (see `Waiting`)
    if (calls.length > 0) {
      this.#check.doubt(decision);
      void this.#hold({ ...batch, calls });
    }
    this.#answered();
  }

  #answered(): void {
    if (--this.#unanswered === 0 && this.#untilAnswered.size > 0)
      for (const wait of this.#untilAnswered) wait.resolve();
  }

  /**
   * Lets new and revised commands wait for the deploy. A call with an idempotency key may repeat a call that the running code
   * has executed, and must then not be refused as not executed. So keyed calls are first proposed with NO_CODE, which
   * matches no code. The machine then runs none of them, but answers those whose keys it remembers.
   */
  async #park(whole: Batch, decision: Decision): Promise<void> {
    const keyed = whole.calls.filter(({ key }) => key !== '');
    let batch = whole;
    if (keyed.length > 0) {
      this.#unanswered++;
      const open = new Set(await this.#propose({ ...whole, calls: keyed }, NO_CODE, remainingOptions(whole)));
      batch = { ...whole, calls: whole.calls.filter((call) => call.key === '' || open.has(call)) };
    }
    if (batch.calls.length > 0) this.#parked.add(batch);
    if (keyed.length > 0) this.#answered();
    if (batch.calls.length === 0) return;
    try {
      await this.#check.untilChanged(decision, optionsUntil(batch.deadlineAt, batch.options));
      if (this.#parked.delete(batch)) void this.#hold(batch);
    } catch {
      if (!this.#parked.delete(batch)) return;
      for (const { name, reject } of batch.calls) reject(this.#check.refusalOf(decision, 'command', name));
    }
  }

  /**
   * Proposes one batch and settles its calls. Resolves with the calls that did not run because other code runs. If the
   * results of one log entry grow too large, the state machine defers the entry's remaining calls. Deferred calls have
   * not run, so this method proposes them again.
   */
  async #propose(batch: Batch, code: string | undefined, options: ProposeOptions): Promise<Waiting[]> {
    const { calls } = batch;
    const deferred: Waiting[] = [];
    const forOtherCode: Waiting[] = [];
    try {
      const command = encodeCalls(TYPED_COMMAND.calls, calls, code);
      const applied = this.#service.propose(command, options);
      // An entry that is not full has waited for more calls already. A full entry waits for the entries that follow it,
      // because a batch for each entry costs more than it gains.
      if (calls.length < MAX_BATCH_CALLS) this.#service.flushCommands?.();
      const { result } = await applied;
      const outcomes = decodeOutcomes(result, calls.length);
      if (outcomes.length > calls.length) noteStageTimes(calls, outcomes[calls.length]);
      for (let at = 0; at < calls.length; at++) {
        const call = calls[at] as Waiting;
        const outcome = outcomes[at] as CallOutcome;
        if (outcome.status === OUTCOME.deferred) deferred.push(call);
        else if (outcome.status === OUTCOME.otherCode) forOtherCode.push(call);
        else settle(call, outcome);
      }
    } catch (error) {
      for (const { reject } of calls) reject(inDoubt(error));
    }
    if (deferred.length === 0) return forOtherCode;
    const again = await this.#propose({ ...batch, calls: deferred }, code, remainingOptions(batch));
    return [...forOtherCode, ...again];
  }
}

const remainingOptions = ({ options, deadlineAt }: Batch): ProposeOptions => ({
  ...options,
  ...optionsUntil(deadlineAt, options),
});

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
