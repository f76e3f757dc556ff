/**
 * Batches the changes that a client makes to named logs. An operation is one change, such as an append. Operations that
 * are submitted at about the same time are sent as one command, so a thousand appends cost the cluster little more than
 * one. The command's result has one answer for each operation, in order, and each caller gets its own answer.
 *
 * Large appends put their records into the command's out-of-line value, which the state machine never sees. This file
 * also turns the state machine's refusals into errors. A worker uses a `Sender` for its own operations too.
 */

import { BufferPool } from '../../../base/buffer-pool.ts';
import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import { assert } from '../../../core/assert.ts';
import { MAX_ENTRY_BYTES } from '../../../core/limits.ts';
import { Batcher } from '../../../net/rpc/batcher.ts';
import type { LogService, ProposeOptions } from '../../../node/client/log-service.ts';
import { beyondTail, fenced, neededBySnapshot } from '../../../storage/log.ts';
import { ByteWriter } from '../../../wire/byte-writer.ts';
import { GROUP_STATUS, isGroupKind } from '../format/groups.ts';
import { isJson } from '../format/json.ts';
import {
  type Answer,
  decodeAnswers,
  encodeOperation,
  MAX_OPERATIONS,
  OPERATION,
  type Operation,
  STATUS,
} from '../format/operations.ts';
import {
  isOutOfLine,
  MAX_RECORD_BYTES,
  MAX_STORED_BYTES,
  outOfLineBytesOf,
  tooLarge,
  writeOutOfLine,
} from '../format/out-of-line.ts';
import { STREAM_STATUS } from '../format/streams.ts';
import { OutOfLineChoice } from './out-of-line-choice.ts';

/** Options of `NamedLogs`. */
export interface LogsOptions {
  /**
   * Milliseconds that each call waits for its answer: 1 to 600000. Appends are sent in batches, so they all share this
   * setting. The deadline of a change begins when the change is sent.
   * @defaultValue 5000 ms
   */
  readonly deadlineMillis?: number;
}

/** The caller that waits for the answer to one operation. */
export interface Waiting {
  resolve(answer: Answer): void;
  reject(error: unknown): void;
}

/** A buffer from `pool`, and the writer that fills it. */
interface Pooled {
  readonly memory: Buffer;
  readonly writer: ByteWriter;
}

/** A command that is being filled: encoded operations, and the caller of each in the same order. */
interface Command extends Pooled {
  /** The records of the command's large appends. Null if it has none. */
  outOfLineValue: Pooled | null;
  readonly callers: Waiting[];
}

/** Names the command to which `Sender.add` has added an operation. */
export type CommandInProgress = object;

/** Each operation is encoded here and then copied to its command. A new buffer would cost more than the encoding. */
const SCRATCH = Buffer.allocUnsafeSlow(MAX_ENTRY_BYTES);
/** Buffers for commands. Without reuse, V8 would run a full garbage collection after every few large commands. */
const pool = new BufferPool(8 * MAX_ENTRY_BYTES);

/**
 * The most bytes that are batched into one command, counting both its operations and its out-of-line value. The limit
 * is just below OUT_OF_LINE_PIECE_BYTES, so that an out-of-line value of this size need not be split for sending.
 */
const MAX_COMMAND_BYTES = 1_040_000;
/**
 * In an out-of-line append, the operation holds a description of its records instead of the records themselves. This is
 * the size in bytes of that description, if the records have at most 1 MiB together.
 */
const OUT_OF_LINE_RECORDS_BYTES = 14;
/** `#plainLogs` is cleared when it reaches this size. */
const MAX_PLAIN_LOGS = 65_536;

function writerFor(expectedBytes: number): Pooled {
  const memory = pool.take(expectedBytes);
  return { memory, writer: new ByteWriter(memory) };
}

export class Sender {
  readonly #service: LogService;
  readonly #appendOptions: ProposeOptions;
  /** Lets operations other than appends through when the leader's memory is full, because they may free memory. */
  readonly #otherOptions: ProposeOptions;
  /**
   * The logs that accept any record, as the state machine has reported. A JSON stream, in contrast, accepts only JSON.
   *
   * The state machine cannot see the records in an out-of-line value. So the sender checks whether they are JSON, and
   * puts the result into the operation. That check is costly, and the sender skips it for the logs in this set.
   */
  readonly #plainLogs = new Set<string>();
  /** Size of the previous command, used as the estimate for the next buffer. */
  #lastBytes = 256;
  readonly #outOfLineChoice = new OutOfLineChoice();
  readonly #batcher = new Batcher<Command>({
    maxBytes: () => MAX_COMMAND_BYTES,
    maxItems: MAX_OPERATIONS,
    create: () => ({ outOfLineValue: null, callers: [], ...writerFor(this.#lastBytes) }),
    send: (command, options) => void this.#propose(command, options),
  });

  constructor(service: LogService, options: LogsOptions) {
    this.#service = service;
    this.#appendOptions = { ...options, evenIfFull: false };
    this.#otherOptions = { ...options, evenIfFull: true };
  }

  /**
   * Sends an operation. Resolves with the answer's value, or rejects if the state machine refuses the operation. The
   * operation is encoded before this method returns.
   */
  ask(operation: Operation): Promise<number> {
    return new Promise((resolve, reject) =>
      this.add(operation, {
        resolve: (answer) =>
          answer.status === STATUS.done ? resolve(answer.value) : reject(refusalOf(operation, answer)),
        reject,
      }),
    );
  }

  /** Registers work that an embedded node finishes before it stops. See `LogService.onStop`. */
  onStop(end: () => void): (() => void) | undefined {
    return this.#service.onStop?.(end);
  }

  /** True if the log is known to accept records that are not JSON. */
  isPlain(log: string): boolean {
    return this.#plainLogs.has(log);
  }

  /** True if the command has not been sent yet. */
  isOpen(command: CommandInProgress): boolean {
    return (
      this.#batcher.takes(command as Command, 0, this.#appendOptions) ||
      this.#batcher.takes(command as Command, 0, this.#otherOptions)
    );
  }

  /** Sends the command that is being filled, without waiting for the end of the tick. */
  flush(): void {
    this.#batcher.flush();
  }

  /** Like `ask`, but resolves with the whole answer, even if the answer is a refusal. */
  send(operation: Operation): Promise<Answer> {
    return new Promise((resolve, reject) => this.add(operation, { resolve, reject }));
  }

  /**
   * Encodes an operation into a command, and returns that command. If `only` is given, and the operation cannot join
   * that command, returns null and does nothing. Throws if the operation is too large.
   */
  add(operation: Operation, waiting: Waiting, only: CommandInProgress | null = null): CommandInProgress | null {
    const isAppend = 'records' in operation;
    const bytes =
      isAppend && !isOutOfLine(operation.records)
        ? outOfLineBytesOf(operation.records, isGroupKind(operation.kind) ? MAX_STORED_BYTES : MAX_RECORD_BYTES)
        : 0;
    if (isAppend && this.#outOfLineChoice.takes(operation.log, bytes))
      return this.#addOutOfLine(operation, operation.records as readonly Uint8Array[], bytes, waiting, only);
    const encoded = encodeOperation(operation, SCRATCH);
    if (encoded.length > MAX_ENTRY_BYTES) throw tooLarge('an operation takes', encoded.length, MAX_ENTRY_BYTES);
    // A cursor that is set behind appends shares their command, and their fate if the leader's memory is full.
    const isBehindAppends =
      operation.kind === OPERATION.setCursor &&
      only !== null &&
      this.#mayJoin(only, encoded.length, this.#appendOptions);
    const options = isAppend || isBehindAppends ? this.#appendOptions : this.#otherOptions;
    if (!this.#mayJoin(only, encoded.length, options)) return null;
    const command = this.#batcher.batchFor(encoded.length, options);
    command.writer.raw(encoded);
    const isAssumedPlain = operation.kind === OPERATION.append && this.isPlain(operation.log);
    command.callers.push(isAssumedPlain ? this.#notingJson(operation.log, true, waiting) : waiting);
    return command;
  }

  #mayJoin(only: CommandInProgress | null, bytes: number, options: ProposeOptions): boolean {
    return only === null || this.#batcher.takes(only as Command, bytes, options);
  }

  /** Adds an append whose `records` go into the command's out-of-line value, where they need `bytes` bytes. */
  #addOutOfLine(
    operation: Extract<Operation, { records: unknown }>,
    records: readonly Uint8Array[],
    bytes: number,
    waiting: Waiting,
    only: CommandInProgress | null,
  ): Command | null {
    assert(bytes !== 0, 'only an append with records of its own goes out of line');
    const { kind, log } = operation;
    // Encode the operation without its records first, to get its size. If it cannot be encoded, this throws before any
    // record has been written to the out-of-line value.
    const headBytes = encodeOperation({ ...operation, records: [] }, SCRATCH).length + OUT_OF_LINE_RECORDS_BYTES;
    const isAssumedPlain = kind === OPERATION.append ? this.#plainLogs.has(log) : !isGroupKind(kind);
    if (!this.#mayJoin(only, headBytes + bytes, this.#appendOptions)) return null;
    const command = this.#batcher.batchFor(headBytes + bytes, this.#appendOptions);
    command.outOfLineValue ??= writerFor(Math.max(bytes, MAX_COMMAND_BYTES));
    const outOfLineRecords = writeOutOfLine(
      command.outOfLineValue.writer,
      records,
      !isAssumedPlain && records.every(isJson),
    );
    command.writer.raw(encodeOperation({ ...operation, records: outOfLineRecords }, SCRATCH));
    command.callers.push(kind === OPERATION.append ? this.#notingJson(log, isAssumedPlain, waiting) : waiting);
    return command;
  }

  /** Returns a replacement for `waiting`, which learns from the answer to an append whether `log` is a JSON stream. */
  #notingJson(log: string, isAssumedPlain: boolean, waiting: Waiting): Waiting {
    const resolve = (answer: Answer): void => {
      if (this.#plainLogs.size >= MAX_PLAIN_LOGS) this.#plainLogs.clear();
      // The state machine sets `details` to say that the log is not a JSON stream, so the JSON check can be skipped.
      if (answer.details !== undefined) this.#plainLogs.add(log);
      if (answer.status === STREAM_STATUS.notJson) this.#plainLogs.delete(log);
      if (answer.status !== STREAM_STATUS.notJson || !isAssumedPlain) waiting.resolve(answer);
      else waiting.reject(new ScriptoriumError('SUPERSEDED', `${log} has become a JSON stream; repeat the append`));
    };
    return { resolve, reject: (error) => waiting.reject(error) };
  }

  /** Proposes a finished command, and passes each answer, or the command's error, to the callers. */
  async #propose({ memory, writer, outOfLineValue, callers }: Command, options: ProposeOptions): Promise<void> {
    try {
      assert(callers.length <= MAX_OPERATIONS, 'a command has no more operations than the state machine accepts');
      assert((callers.length === 0) === (writer.length === 0), 'a command has operations exactly if it has callers');
      assert(
        outOfLineValue === null || options.evenIfFull !== true,
        'only commands of appends have an out-of-line value',
      );
      const applied = this.#service.propose(
        writer.written(),
        outOfLineValue === null ? options : { outOfLineValue: outOfLineValue.writer.written(), ...options },
      );
      if (outOfLineValue !== null) pool.give(outOfLineValue.memory);
      this.#lastBytes = writer.length;
      this.#outOfLineChoice.sent(writer.length + (outOfLineValue?.writer.length ?? 0));
      const { result } = await applied;
      pool.give(memory);
      const answers = decodeAnswers(result, callers.length);
      for (const [position, caller] of callers.entries()) caller.resolve(answers[position] as Answer);
    } catch (error) {
      // If `propose` has thrown, `add` may still be running. Its caller must not get an earlier error in the middle.
      await Promise.resolve();
      for (const caller of callers) caller.reject(inDoubt(error));
    }
  }
}

/**
 * Changes an error's outcome from `executed` to `unknown`. `executed` means that the command was applied, but that its
 * answers are lost. The state machine may have refused some of the command's operations, so for the caller of a single
 * operation the outcome is unknown.
 */
export const inDoubt = (error: unknown): unknown =>
  isScriptoriumError(error) && error.outcome === 'executed'
    ? new ScriptoriumError(error.code, error.message, { outcome: 'unknown', cause: error })
    : error;

/** Returns the error that stands for the state machine's refusal of `operation`. */
export function refusalOf(operation: Operation, { status, value }: Answer): ScriptoriumError {
  const log = 'log' in operation ? operation.log : '';
  if (isGroupKind(status)) return groupRefusal(log, { status, value });
  if (operation.kind === OPERATION.append && status === STATUS.indexTaken) {
    const message = `the next record of ${log} gets index ${value}, not ${operation.at}`;
    return new ScriptoriumError('INDEX_TAKEN', message, { nextIndex: value });
  }
  if (operation.kind === OPERATION.append && status === STATUS.cursorMoved) {
    const { name, position, from = `before ${position}` } = operation.cursor ?? { name: '', position: 0 };
    return new ScriptoriumError('CURSOR_MOVED', `the cursor ${name} of ${log} is at ${value}, not ${from}`);
  }
  if ('basedOn' in operation && status === STATUS.baseGone) {
    const { log: source, index } = operation.basedOn;
    const why = 'the log was deleted, or a restore has lost the record; read the log again before you retry';
    return new ScriptoriumError(
      'LOG_DELETED',
      `${source} no longer has the record ${index} that this change is based on: ${why}`,
    );
  }
  if ('fence' in operation && status === STATUS.fenced) return fenced(log, operation.fence, value);
  if ('upTo' in operation && status === STATUS.beyondTail) return beyondTail(operation.upTo, value);
  if (status === STATUS.neededBySnapshot) return neededBySnapshot(value);
  if (status === STATUS.owned) {
    const name = 'settings' in operation && 'deadLetter' in operation.settings ? operation.settings.deadLetter : log;
    const remedy = 'call a command that emits to it, or use another log; to drop old events, trim it or set retention';
    return new ScriptoriumError('FENCED', `only the state machine writes ${name}, which holds its events; ${remedy}`);
  }
  if (status === STATUS.onlyDeadLetters) {
    const remedy = 'use another log, or give the group another `deadLetter` log and retry its dead letters';
    return new ScriptoriumError('FENCED', `${log} accepts only the dead letters of a consumer group; ${remedy}`);
  }
  if (status === STREAM_STATUS.closed) return new ScriptoriumError('LOG_CLOSED', `${log} is closed`);
  if (status === STREAM_STATUS.notJson)
    return new ScriptoriumError('BAD_OPTION', `${log} is a JSON stream: each record must be one JSON value in UTF-8`);
  const what = status === STATUS.full ? `there are ${value} named logs` : `${log} has ${value} cursors`;
  return new ScriptoriumError('FULL', `${what}, which is the maximum`);
}

export const groupGone = (log: string): ScriptoriumError =>
  new ScriptoriumError('GROUP_GONE', `this consumer group or its log ${log} was deleted`);

/** Returns the error that stands for the state machine's refusal of a consumer group's operation. */
function groupRefusal(log: string, { status, value }: Answer): ScriptoriumError {
  if (status === GROUP_STATUS.gone) return groupGone(log);
  const message =
    status === GROUP_STATUS.tooManyInLog
      ? `${log} has ${value} groups, which is the maximum; delete a group`
      : `the sum of maxPending over all groups must be at most ${value}; delete a group, or use a lower maxPending`;
  return new ScriptoriumError('FULL', message);
}
