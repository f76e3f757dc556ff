/**
 * Sends operations that are waiting at the same time as one command. So a thousand appends cost the cluster little more
 * than one, and each of them still has its own answer.
 */

import { BufferPool } from '../../../base/buffer-pool.ts';
import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import { MAX_ENTRY_BYTES } from '../../../core/limits.ts';
import { Batcher } from '../../../net/rpc/batcher.ts';
import type { LogService, ProposeOptions } from '../../../node/client/log-service.ts';
import { ByteWriter } from '../../../wire/byte-writer.ts';
import { outOfLineBytesOf, isOutOfLine, MAX_RECORD_BYTES, MAX_STORED_BYTES, tooLarge, writeOutOfLine } from '../format/out-of-line.ts';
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
import { STREAM_STATUS } from '../format/streams.ts';
import { OutOfLineChoice } from './out-of-line-choice.ts';

/** Options of `NamedLogs`. */
export interface LogsOptions {
  /**
   * Milliseconds that each call waits for its answer: 1 to 600000. Appends travel together, so they have one deadline.
   * @defaultValue 5000 ms
   */
  readonly deadlineMillis?: number;
}

interface Waiting {
  resolve(answer: Answer): void;
  reject(error: unknown): void;
}

interface Pooled {
  readonly memory: Buffer;
  readonly writer: ByteWriter;
}

/** Encoded operations, one after the other, and who waits for each. Large appends have their records in `outOfLineValue`. */
interface Command extends Pooled {
  outOfLineValue: Pooled | null;
  readonly callers: Waiting[];
}

/** Where an operation is encoded before it is copied to its command. A buffer for each would cost more than the encoding. */
const SCRATCH = Buffer.allocUnsafeSlow(MAX_ENTRY_BYTES);
/** New memory for each large command would have V8 collect all garbage after every few. */
const pool = new BufferPool(8 * MAX_ENTRY_BYTES);

/** Of the operations and the out-of-line value together. The value then travels in one piece. */
const MAX_COMMAND_BYTES = 1_040_000;
/** What an append takes to say where its records are, if it is small enough to share a command. */
const OUT_OF_LINE_RECORDS_BYTES = 14;
const MAX_PLAIN_LOGS = 65_536;

function writerFor(expectedBytes: number): Pooled {
  const memory = pool.take(expectedBytes);
  return { memory, writer: new ByteWriter(memory) };
}

export class Sender {
  readonly #service: LogService;
  readonly #appendOptions: ProposeOptions;
  /** All operations but appends must pass when the leader's memory is full. */
  readonly #otherOptions: ProposeOptions;
  /** Logs that were no JSON streams at the last large append. The state machine cannot check an out-of-line value, so for others, this does. */
  readonly #plainLogs = new Set<string>();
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

  /** Resolves with the value of the answer, or rejects with the refusal. Encodes the operation before it returns. */
  ask(operation: Operation): Promise<number> {
    return new Promise((resolve, reject) =>
      this.#addOperation(operation, {
        resolve: (answer) =>
          answer.status === STATUS.done ? resolve(answer.value) : reject(refusalOf(operation, answer)),
        reject,
      }),
    );
  }

  /** Like `ask`, but resolves with the answer also if that is a refusal. */
  send(operation: Operation): Promise<Answer> {
    return new Promise((resolve, reject) => this.#addOperation(operation, { resolve, reject }));
  }

  #addOperation(operation: Operation, waiting: Waiting): void {
    const isAppend = 'records' in operation;
    const bytes =
      isAppend && !isOutOfLine(operation.records)
        ? outOfLineBytesOf(operation.records, isGroupKind(operation.kind) ? MAX_STORED_BYTES : MAX_RECORD_BYTES)
        : 0;
    if (isAppend && this.#outOfLineChoice.takes(operation.log, bytes)) {
      this.#addOutOfLine(operation, operation.records as readonly Uint8Array[], bytes, waiting);
      return;
    }
    const encoded = encodeOperation(operation, SCRATCH);
    if (encoded.length > MAX_ENTRY_BYTES) throw tooLarge('an operation takes', encoded.length, MAX_ENTRY_BYTES);
    const command = this.#batcher.batchFor(encoded.length, isAppend ? this.#appendOptions : this.#otherOptions);
    command.writer.raw(encoded);
    command.callers.push(waiting);
  }

  #addOutOfLine(
    operation: Extract<Operation, { records: unknown }>,
    records: readonly Uint8Array[],
    bytes: number,
    waiting: Waiting,
  ): void {
    const { kind, log } = operation;
    // This also throws before the out-of-line value has records that no operation names.
    const headBytes = encodeOperation({ ...operation, records: [] }, SCRATCH).length + OUT_OF_LINE_RECORDS_BYTES;
    const isTakenForPlain = kind === OPERATION.append ? this.#plainLogs.has(log) : !isGroupKind(kind);
    const command = this.#batcher.batchFor(headBytes + bytes, this.#appendOptions);
    command.outOfLineValue ??= writerFor(Math.max(bytes, MAX_COMMAND_BYTES));
    const outOfLineRecords = writeOutOfLine(command.outOfLineValue.writer, records, !isTakenForPlain && records.every(isJson));
    command.writer.raw(encodeOperation({ ...operation, records: outOfLineRecords }, SCRATCH));
    const resolve = (answer: Answer): void => {
      if (this.#plainLogs.size >= MAX_PLAIN_LOGS) this.#plainLogs.clear();
      if (answer.details !== undefined) this.#plainLogs.add(log);
      if (answer.status === STREAM_STATUS.notJson) this.#plainLogs.delete(log);
      if (answer.status !== STREAM_STATUS.notJson || !isTakenForPlain) waiting.resolve(answer);
      else
        waiting.reject(new ScriptoriumError('SUPERSEDED', `${log} has become a JSON stream meanwhile; append again`));
    };
    command.callers.push(kind === OPERATION.append ? { resolve, reject: waiting.reject } : waiting);
  }

  async #propose({ memory, writer, outOfLineValue, callers }: Command, options: ProposeOptions): Promise<void> {
    try {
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
      for (const [position, { resolve }] of callers.entries()) resolve(answers[position] as Answer);
    } catch (error) {
      for (const { reject } of callers) reject(inDoubt(error));
    }
  }
}

/** The command was applied, but its answers are lost. They may have been refusals. */
export const inDoubt = (error: unknown): unknown =>
  isScriptoriumError(error) && error.outcome === 'executed'
    ? new ScriptoriumError(error.code, error.message, { outcome: 'unknown', cause: error })
    : error;

function refusalOf(operation: Operation, { status, value }: Answer): ScriptoriumError {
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
    const why = 'the log was deleted, or a restore has lost the record; read it anew, and decide again';
    return new ScriptoriumError(
      'LOG_DELETED',
      `${source} lacks the record ${index} that this change is based on: ${why}`,
    );
  }
  if ('fence' in operation && status === STATUS.fenced)
    return new ScriptoriumError(
      'FENCED',
      operation.fence
        ? `the fence of ${log} is ${value || 'none'}, not ${operation.fence}`
        : `a writer has acquired ${log}, so a change needs the fence that acquire() gave it`,
    );
  if (status === STATUS.owned) {
    const name = 'settings' in operation && 'deadLetter' in operation.settings ? operation.settings.deadLetter : log;
    const remedy = 'call a command that emits there, or use another log; a trim or a retention drops old events';
    return new ScriptoriumError('FENCED', `only the state machine writes ${name}, which has its events; ${remedy}`);
  }
  if (status === STATUS.onlyDeadLetters) {
    const remedy = 'use another log, or give the group another deadLetter and send its letters back';
    return new ScriptoriumError('FENCED', `${log} takes only the dead letters of a consumer group; ${remedy}`);
  }
  if (status === STREAM_STATUS.closed) return new ScriptoriumError('LOG_CLOSED', `${log} is closed`);
  if (status === STREAM_STATUS.notJson)
    return new ScriptoriumError('BAD_OPTION', `${log} is a JSON stream: each record must be one JSON value in UTF-8`);
  const what = status === STATUS.full ? `there are ${value} named logs` : `${log} has ${value} cursors`;
  return new ScriptoriumError('FULL', `${what}, which is the most that is allowed`);
}

export const groupGone = (log: string): ScriptoriumError =>
  new ScriptoriumError('GROUP_GONE', `the log ${log} or this group of it was deleted`);

/** The errors for what the state machine refuses to a consumer group. */
function groupRefusal(log: string, { status, value }: Answer): ScriptoriumError {
  if (status === GROUP_STATUS.gone) return groupGone(log);
  const message =
    status === GROUP_STATUS.tooManyInLog
      ? `${log} has ${value} groups, which is the most that is allowed; delete one`
      : `maxPending of all groups together may be ${value}; delete a group, or give a lower maxPending`;
  return new ScriptoriumError('FULL', message);
}
