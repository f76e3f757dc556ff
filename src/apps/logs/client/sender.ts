/**
 * Batches the changes that a client makes to named logs. An operation is one change, such as an append. Operations that
 * are submitted at about the same time are sent as one command, so a thousand appends cost the cluster little more than
 * one. The command's result has one answer for each operation, in order, and each caller gets its own answer.
 *
 * Appends put their records into the command's out-of-line value, which the state machine never sees. This file
 * also turns the state machine's refusals into errors. A worker uses a `Sender` for its own operations too.
 */

import { BufferPool } from '../../../base/buffer-pool.ts';
import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import { assert } from '../../../core/assert.ts';
import { MAX_ENTRY_BYTES } from '../../../core/limits.ts';
import { Batcher } from '../../../net/rpc/batcher.ts';
import type { LogService, ProposeOptions } from '../../../node/client/log-service.ts';
import { beyondTail, fenced, neededBySnapshot } from '../../../storage/log.ts';
import { copierOf } from '../../../wire/blob.ts';
import { ByteWriter } from '../../../wire/byte-writer.ts';
import { GROUP_STATUS, isGroupKind } from '../format/groups.ts';
import {
  type Answer,
  decodeAnswers,
  encodeOperation,
  MAX_OPERATIONS,
  OPERATION,
  type Operation,
  STATUS,
} from '../format/operations.ts';
import { isOutOfLine, MAX_RECORD_BYTES, MAX_STORED_BYTES, outOfLineBytesOf, tooLarge } from '../format/out-of-line.ts';
import { STREAM_STATUS } from '../format/streams.ts';
import { GatheredRecords } from './gathered-records.ts';
import { Scatter } from './scatter.ts';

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

/** A command that is being filled: encoded operations, and the caller of each in the same order. */
interface Command {
  /** A buffer from `pool`, and the writer that fills it. */
  readonly memory: Buffer;
  readonly writer: ByteWriter;
  /** The parts of the command's out-of-line value, and their total size. Each has the records of one append. */
  readonly parts: Uint8Array[];
  valueBytes: number;
  /** The parts that the sender has copied itself, and must release. */
  readonly copies: GatheredRecords[];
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
/** `#plainLogs` is cleared when it reaches this size. */
const MAX_PLAIN_LOGS = 65_536;

type WithRecords = Extract<Operation, { records: unknown }>;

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
  /** The size of the out-of-line value of the command that is being filled. */
  #valueBytes = 0;
  readonly #scatter = new Scatter();
  readonly #batcher = new Batcher<Command>({
    maxBytes: () => MAX_COMMAND_BYTES,
    maxItems: MAX_OPERATIONS,
    create: () => {
      const memory = pool.take(this.#lastBytes);
      return { memory, writer: new ByteWriter(memory), parts: [], valueBytes: 0, copies: [], callers: [] };
    },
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
   * @param gathered - Stands for the records of an append. It is not copied, and must not change until the answer.
   */
  add(
    operation: Operation,
    waiting: Waiting,
    only: CommandInProgress | null = null,
    gathered: GatheredRecords | null = null,
  ): CommandInProgress | null {
    if (!('records' in operation) || isOutOfLine(operation.records)) return this.#addInline(operation, waiting, only);
    const maxRecordBytes = isGroupKind(operation.kind) ? MAX_STORED_BYTES : MAX_RECORD_BYTES;
    const bytes = gathered?.bytes ?? outOfLineBytesOf(operation.records, maxRecordBytes);
    if (bytes === 0 || this.#scatter.isForTail(operation.log, bytes))
      return this.#addInline(
        gathered === null ? operation : { ...operation, records: gathered.views() },
        waiting,
        only,
      );
    if (gathered !== null) return this.#addOutOfLine(operation, gathered, waiting, only);
    const copy = new GatheredRecords(bytes);
    for (const record of operation.records) copy.add(record);
    const command = this.#addOutOfLine(operation, copy, waiting, only);
    command?.copies.push(copy);
    return command;
  }

  #addInline(operation: Operation, waiting: Waiting, only: CommandInProgress | null): Command | null {
    const isAppend = 'records' in operation;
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

  /** Adds an append whose `records` go into the command's out-of-line value. */
  #addOutOfLine(
    operation: WithRecords,
    records: GatheredRecords,
    waiting: Waiting,
    only: CommandInProgress | null,
  ): Command | null {
    const { kind, log } = operation;
    const isAssumedPlain = kind === OPERATION.append ? this.#plainLogs.has(log) : !isGroupKind(kind);
    const place = { offset: this.#valueBytes, isJson: !isAssumedPlain && records.areJson(), runs: records.runs() };
    const placed = { ...operation, records: place };
    let encoded = encodeOperation(placed, SCRATCH);
    const bytes = encoded.length + records.bytes;
    if (!this.#mayJoin(only, bytes, this.#appendOptions)) return null;
    const command = this.#batcher.batchFor(bytes, this.#appendOptions);
    // If the append has begun a new command, its records come first.
    if (command.valueBytes !== place.offset) {
      place.offset = command.valueBytes;
      encoded = encodeOperation(placed, SCRATCH);
    }
    command.writer.raw(encoded);
    command.parts.push(records.encoded);
    command.valueBytes += records.bytes;
    this.#valueBytes = command.valueBytes;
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
  async #propose(command: Command, options: ProposeOptions): Promise<void> {
    const { memory, writer, parts, valueBytes, copies, callers } = command;
    this.#valueBytes = 0;
    this.#lastBytes = writer.length;
    try {
      assert(callers.length <= MAX_OPERATIONS, 'a command has no more operations than the state machine accepts');
      assert((callers.length === 0) === (writer.length === 0), 'a command has operations exactly if it has callers');
      assert(valueBytes === 0 || options.evenIfFull !== true, 'only commands of appends have an out-of-line value');
      const joined = parts.length > 1 ? pool.take(valueBytes) : null;
      const outOfLineValue = joined === null ? parts[0] : copierOf(parts)(joined.subarray(0, valueBytes));
      const applied = this.#service.propose(
        writer.written(),
        outOfLineValue === undefined ? options : { outOfLineValue, ...options },
      );
      if (joined !== null) pool.give(joined);
      for (const copy of copies) copy.release();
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
