/**
 * Sends operations that are waiting at the same time as one command. So a thousand appends cost the cluster little more
 * than one, and each of them still has its own answer.
 */

import {
  Batcher,
  BufferPool,
  ByteWriter,
  isScriptoriumError,
  type LogService,
  MAX_ENTRY_BYTES,
  type ProposeOptions,
  ScriptoriumError,
} from '../../../service.ts';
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
import { STREAM_STATUS } from '../format/streams.ts';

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

/** Encoded operations, one after the other, and who waits for each. */
interface Command {
  readonly memory: Buffer;
  readonly writer: ByteWriter;
  readonly callers: Waiting[];
}

/** Where an operation is encoded before it is copied to its command. A buffer for each would cost more than the encoding. */
const SCRATCH = Buffer.allocUnsafeSlow(MAX_ENTRY_BYTES);
/** New memory for each large command would have V8 collect all garbage after every few. */
const pool = new BufferPool(8 * MAX_ENTRY_BYTES);

function newCommand(expectedBytes: number): Command {
  const memory = pool.take(expectedBytes);
  return { memory, writer: new ByteWriter(memory), callers: [] };
}

export class Sender {
  readonly #service: LogService;
  readonly #appendOptions: ProposeOptions;
  /** All operations but appends must pass when the leader's memory is full. */
  readonly #otherOptions: ProposeOptions;
  readonly #batcher = new Batcher<Command>({
    maxBytes: () => MAX_ENTRY_BYTES,
    maxItems: MAX_OPERATIONS,
    create: newCommand,
    send: (command, options) => void this.#propose(command, options),
  });

  constructor(service: LogService, options: LogsOptions) {
    this.#service = service;
    this.#appendOptions = { ...options, evenIfFull: false };
    this.#otherOptions = { ...options, evenIfFull: true };
  }

  /** Resolves with the value of the answer, or rejects with the refusal. Encodes the operation before it returns. */
  ask(operation: Operation): Promise<number> {
    return new Promise((resolve, reject) => {
      const isAppend = operation.kind === OPERATION.append;
      this.#add(encodeOperation(operation, SCRATCH), isAppend, {
        resolve: (answer) =>
          answer.status === STATUS.done ? resolve(answer.value) : reject(refusalOf(operation, answer)),
        reject,
      });
    });
  }

  /** Resolves with the answer to an encoded operation, also if that is a refusal. `isAppend`: it needs memory. */
  send(operation: Uint8Array, isAppend: boolean): Promise<Answer> {
    return new Promise((resolve, reject) => this.#add(operation, isAppend, { resolve, reject }));
  }

  #add(operation: Uint8Array, isAppend: boolean, waiting: Waiting): void {
    if (operation.length > MAX_ENTRY_BYTES) throw tooLarge(operation);
    const command = this.#batcher.batchFor(operation.length, isAppend ? this.#appendOptions : this.#otherOptions);
    command.writer.raw(operation);
    command.callers.push(waiting);
  }

  async #propose({ memory, writer, callers }: Command, options: ProposeOptions): Promise<void> {
    try {
      const { result } = await this.#service.propose(writer.written(), options);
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

const tooLarge = ({ length }: Uint8Array): ScriptoriumError =>
  new ScriptoriumError(
    'TOO_LARGE',
    `the records of an append take ${length} bytes, the bound is ${MAX_ENTRY_BYTES}; split them`,
  );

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
  if ('fence' in operation && status === STATUS.fenced)
    return new ScriptoriumError(
      'FENCED',
      operation.fence
        ? `the fence of ${log} is ${value || 'none'}, not ${operation.fence}`
        : `a writer has acquired ${log}, so a change needs the fence that acquire() gave it`,
    );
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
