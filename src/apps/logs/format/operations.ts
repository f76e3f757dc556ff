/**
 * Binary format of commands to the named logs. A command is a list of operations. Integers are little-endian, names are
 * a `u8 length` and ASCII text. Each operation is a `u8 kind`, the name of the log, and then:
 *
 *   acquire: nothing. All others: u64 fence, and then:
 *   append: u64 at, the cursor, u8 hasFrom and if it is 1 u64 from, and the records, as in out-of-line.ts.
 *     What was not given is 0, and the name of the cursor empty.
 *   delete: nothing. truncatePrefix: u64 index. setCursor: the cursor, which is a name and `u64 position`.
 *
 * `basedOn` has a RECORD_ID after its kind, and is a condition of the operation that follows. `releaseHold` is only its kind.
 *
 * The result has `u8 status, u64 value, u8 count` and so many u64 details for each operation.
 */

import { ScriptoriumError } from '../../../base/errors.ts';
import { ByteReader } from '../../../wire/byte-reader.ts';
import { ByteWriter } from '../../../wire/byte-writer.ts';
import { type OutOfLineRecords, endOf, isOutOfLine, type NewRecords, RECORDS } from './out-of-line.ts';
import { RECORD_ID, type RecordId } from './epochs.ts';
import {
  encodeGroupOperation,
  type GroupOperation,
  isGroupKind,
  isGroupOperation,
  readGroupOperation,
} from './groups.ts';
import { NAME, NAME_OR_NOTHING } from './names.ts';
import {
  encodeStreamOperation,
  isStreamKind,
  isStreamOperation,
  readStreamOperation,
  type StreamOperation,
} from './streams.ts';
import { encodeTierOperation, isTierKind, isTierOperation, readTierOperation, type TierOperation } from './tiers.ts';

export { NAME, NAME_OR_NOTHING };

export const OPERATION = {
  append: 1,
  acquire: 2,
  delete: 3,
  truncatePrefix: 4,
  setCursor: 5,
  basedOn: 6,
  releaseHold: 7,
} as const;
/** What became of an operation. Only `done` has changed anything. */
export const STATUS = {
  done: 0,
  indexTaken: 1,
  fenced: 2,
  full: 3,
  tooManyCursors: 4,
  cursorMoved: 5,
  baseGone: 6,
  /** The log has the events of a state machine. */
  owned: 7,
  /** A consumer group keeps its dead letters in the log. */
  onlyDeadLetters: 8,
} as const;

/** Maximum number of operations in a command. Its result is then short enough to be kept for a repeated call. */
export const MAX_OPERATIONS = 4096;

/** A number that a log keeps under a name, usually how far a reader has come. Position 0 removes it. */
export interface Cursor {
  /** Unique within its log. */
  readonly name: string;
  /** Usually the index of the last record that was handled. */
  readonly position: number;
}

/** A cursor that an append sets. The append is refused if somebody else has moved the cursor meanwhile. */
export interface CursorMove extends Cursor {
  /**
   * The position that the cursor must have; 0 if it must not exist.
   * @defaultValue any position before `position`
   */
  readonly from?: number;
}

export interface Fenced {
  readonly log: string;
  /** The fence that the log must have; 0: none. */
  readonly fence: number;
  /** A record that its log must have, or have had before it was trimmed. */
  readonly basedOn?: RecordId;
}

export interface Append extends Fenced {
  readonly kind: typeof OPERATION.append;
  /** The index that the first record must get; 0: any. */
  readonly at: number;
  readonly cursor: CursorMove | null;
  readonly records: NewRecords;
}

export type Operation =
  | Append
  | GroupOperation
  | (Fenced & { readonly kind: typeof OPERATION.delete })
  | (Fenced & { readonly kind: typeof OPERATION.truncatePrefix; readonly upTo: number })
  | (Fenced & { readonly kind: typeof OPERATION.setCursor; readonly cursor: Cursor })
  | { readonly kind: typeof OPERATION.acquire; readonly log: string }
  | { readonly kind: typeof OPERATION.releaseHold }
  | StreamOperation
  | TierOperation;

export interface Answer {
  readonly status: number;
  /** The first index of an append, or the new fence. If refused: the next index, the fence, the cursor or the bound. */
  readonly value: number;
  /** Further numbers, at most 255. An append has one if its records were checked for a log that is no JSON stream.
   * The answers of one command must stay within MAX_KEPT_ANSWER_BYTES. */
  readonly details?: readonly number[];
}

const ANSWER_BYTES = 10;
const NO_CURSOR: Cursor = { name: '', position: 0 };

/** Throws a RangeError if a number is not an integer from 0 to 2^53 - 1. The result may be a view of `memory`. */
export function encodeOperation(operation: Operation, memory: number | Buffer = 256): Uint8Array {
  if ('basedOn' in operation) {
    const { basedOn, ...change } = operation;
    return Buffer.concat([
      Uint8Array.of(OPERATION.basedOn),
      RECORD_ID.encode(basedOn!),
      encodeOperation(change, memory),
    ]);
  }
  if (operation.kind === OPERATION.releaseHold) return Uint8Array.of(operation.kind);
  if (isGroupOperation(operation)) return encodeGroupOperation(operation);
  if (isStreamOperation(operation)) return encodeStreamOperation(operation, memory);
  if (isTierOperation(operation)) return encodeTierOperation(operation);
  const writer = new ByteWriter(memory);
  writer.u8(operation.kind);
  writer.ascii(operation.log);
  if (operation.kind !== OPERATION.acquire) writer.u64(operation.fence);
  switch (operation.kind) {
    case OPERATION.append:
      writer.u64(operation.at);
      writeCursor(writer, operation.cursor ?? NO_CURSOR);
      writer.u8(operation.cursor?.from === undefined ? 0 : 1);
      if (operation.cursor?.from !== undefined) writer.u64(operation.cursor.from);
      RECORDS.write(writer, operation.records);
      break;
    case OPERATION.truncatePrefix:
      writer.u64(operation.upTo);
      break;
    case OPERATION.setCursor:
      writeCursor(writer, operation.cursor);
      break;
  }
  return writer.written();
}

/** Decodes a whole command, so that a malformed one throws before it changes anything. Records are views of it. */
export function decodeCommand(command: Uint8Array, outOfLineBytes = 0): readonly Operation[] {
  const reader = new ByteReader(command);
  const operations: Operation[] = [];
  while (reader.offset < command.length) {
    if (operations.length === MAX_OPERATIONS) throw new Error(`a command has at most ${MAX_OPERATIONS} operations`);
    const operation = readOperation(reader);
    const outOfLineRecords = outOfLineRecordsOf(operation);
    if (outOfLineRecords !== null && (outOfLineBytes === 0 || endOf(outOfLineRecords) > outOfLineBytes))
      // This text becomes the command's replicated result, so it keeps its wording.
      throw new Error('an append names more than its body has');
    operations.push(operation);
  }
  return operations;
}

export const outOfLineRecordsOf = (operation: Operation): OutOfLineRecords | null =>
  'records' in operation && isOutOfLine(operation.records) ? operation.records : null;

export function encodeAnswers(answers: readonly Answer[]): Uint8Array {
  const writer = new ByteWriter(ANSWER_BYTES * answers.length);
  for (const { status, value, details } of answers) {
    writer.u8(status);
    writer.u64(value);
    writer.u8(details?.length ?? 0);
    if (details !== undefined) for (const detail of details) writer.u64(detail);
  }
  return writer.written();
}

/** Throws BAD_FRAME unless there are `count` answers: another state machine may have taken the command. */
export function decodeAnswers(result: Uint8Array, count: number): readonly Answer[] {
  const reader = new ByteReader(result);
  const answers: Answer[] = [];
  try {
    while (answers.length < count) {
      const status = reader.u8();
      const value = reader.u64();
      const length = reader.u8();
      answers.push(length === 0 ? { status, value } : { status, value, details: readDetails(reader, length) });
    }
    reader.end();
  } catch (cause) {
    throw new ScriptoriumError('BAD_FRAME', 'the answer is none of the named logs', { outcome: 'unknown', cause });
  }
  return answers;
}

function readDetails(reader: ByteReader, count: number): number[] {
  const details = new Array<number>(count);
  for (let at = 0; at < count; at++) details[at] = reader.u64();
  return details;
}

export function writeCursor(writer: ByteWriter, { name, position }: Cursor): void {
  writer.ascii(name);
  writer.u64(position);
}

export const readCursor = (reader: ByteReader, pattern = NAME): Cursor => ({
  name: reader.ascii(pattern),
  position: reader.u64(),
});

function readOperation(reader: ByteReader): Operation {
  const kind = reader.u8();
  if (kind !== OPERATION.basedOn) return readFieldsOf(kind, reader);
  const basedOn = RECORD_ID.read(reader);
  const operation = readFieldsOf(reader.u8(), reader);
  if (!('fence' in operation)) throw new Error(`operation ${operation.kind} cannot be based on a record`);
  return Object.assign(operation, { basedOn });
}

function readFieldsOf(kind: number, reader: ByteReader): Operation {
  if (kind === OPERATION.releaseHold) return { kind };
  if (isGroupKind(kind)) return readGroupOperation(kind, reader);
  if (isStreamKind(kind)) return readStreamOperation(kind, reader);
  if (isTierKind(kind)) return readTierOperation(kind, reader);
  const log = reader.ascii(NAME);
  if (kind === OPERATION.acquire) return { kind, log };
  const fence = reader.u64();
  switch (kind) {
    case OPERATION.append: {
      const at = reader.u64();
      const moved = readCursor(reader, NAME_OR_NOTHING);
      const cursor = reader.flag() ? { from: reader.u64(), ...moved } : moved;
      return { kind, log, at, fence, cursor: cursor.name === '' ? null : cursor, records: RECORDS.read(reader) };
    }
    case OPERATION.delete:
      return { kind, log, fence };
    case OPERATION.truncatePrefix:
      return { kind, log, fence, upTo: reader.u64() };
    case OPERATION.setCursor:
      return { kind, log, fence, cursor: readCursor(reader) };
    default:
      throw new Error(`the named logs have no operation ${kind}`);
  }
}
