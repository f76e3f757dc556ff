/**
 * Binary format of commands to the named logs' state machine. A command is a list of operations, such as appends, and
 * its result has one answer for each operation. This file defines the basic operations. groups.ts, streams.ts,
 * tiers.ts and hidden-logs.ts define the operations of consumer groups, HTTP streams, the flusher and snapshots.
 * queries.ts defines the reads.
 *
 * Integers are little-endian. A name is a `u8 length` and ASCII text. Each operation begins with a `u8 kind`:
 *
 *   acquire         log name
 *   append          log name, u64 fence, u64 at, cursor, u8 hasFrom, u64 from (if hasFrom), records (out-of-line.ts)
 *   delete          log name, u64 fence
 *   truncatePrefix  log name, u64 fence, u64 index
 *   setCursor       log name, u64 fence, cursor
 *   basedOn         log name, u64 logId, u64 index: a precondition of the next operation (see `Fenced.basedOn`)
 *   releaseHold     no fields; ends the hold of a restored cluster, during which nothing expires
 *   mark            u64 lane, u64 sequence: belongs to the next operation, and comes before its `basedOn`. See
 *                   `SequenceMark`.
 *   dropUnread      no fields: belongs to the next operation, a `truncatePrefix` or `setRetention`, and comes between
 *                   its `mark` and its `basedOn`. Since version 7.
 *   hold            log name, cursor: like `setCursor`, but keeps a cursor at 0. It needs no fence, so it can move
 *                   only the cursor of a delivery (see `deliveryCursorOf`). The position END_OF_HOLD removes the
 *                   cursor. Since version 7.
 *
 * A cursor is a name and a `u64 position`. The interfaces `Fenced`, `Append` and `CursorMove` below explain `fence`,
 * `at` and `from`. An omitted number is written as 0, and an omitted cursor is written with an empty name.
 *
 * An answer is `u8 status, u64 value, u8 count`, followed by `count` details of type u64.
 */

import { ScriptoriumError } from '../../../base/errors.ts';
import { ByteReader } from '../../../wire/byte-reader.ts';
import { ByteWriter } from '../../../wire/byte-writer.ts';
import { RECORD_ID, type RecordId } from './epochs.ts';
import {
  encodeGroupOperation,
  type GroupOperation,
  isGroupKind,
  isGroupOperation,
  readGroupOperation,
} from './groups.ts';
import {
  encodeHiddenOperation,
  type HiddenOperation,
  isHiddenKind,
  isHiddenOperation,
  readHiddenOperation,
} from './hidden-logs.ts';
import { NAME, NAME_OR_NOTHING } from './names.ts';
import { endOf, isOutOfLine, type NewRecords, type OutOfLineRecords, RECORDS } from './out-of-line.ts';
import {
  encodeStreamOperation,
  isStreamKind,
  isStreamOperation,
  readStreamOperation,
  type StreamOperation,
} from './streams.ts';
import {
  encodeTierOperation,
  isTierKind,
  isTierOperation,
  readTierOperation,
  TIER_OPERATION,
  type TierOperation,
} from './tiers.ts';
import { LOGS_VERSION } from './versions.ts';

export { NAME, NAME_OR_NOTHING };

export const OPERATION = {
  append: 1,
  acquire: 2,
  delete: 3,
  truncatePrefix: 4,
  setCursor: 5,
  basedOn: 6,
  releaseHold: 7,
  mark: 8,
  dropUnread: 9,
  hold: 10,
} as const;
/** The outcome of an operation. Every status but `done` is a refusal, and means that the operation had no effect. */
export const STATUS = {
  done: 0,
  indexTaken: 1,
  fenced: 2,
  full: 3,
  tooManyCursors: 4,
  cursorMoved: 5,
  /** The record in `basedOn` is no longer part of its log's history. */
  baseGone: 6,
  /** The log holds the events of a typed state machine, and only that machine may write to it. */
  owned: 7,
  /** The log is the dead-letter log of a consumer group, and accepts no other records. */
  onlyDeadLetters: 8,
  /** The operation's `SequenceMark` does not continue its lane. */
  outOfSequence: 9,
  /** The index is above the log's last index, which is the answer's value. */
  beyondTail: 10,
  /** The log cannot have both a snapshot, and a trim or a retention that would drop the records behind it. */
  neededBySnapshot: 11,
} as const;

/**
 * Maximum number of operations in a command. The client's session stores the result in case the command is retried, if
 * the result fits in MAX_KEPT_ANSWER_BYTES. This many answers fit if they have no `details`. Answers to stream
 * operations always have details, so their senders must use a lower limit, as ../../streams/store.ts does.
 */
export const MAX_OPERATIONS = 4096;

/** A named position that a log stores, usually how far a reader has read. Setting the position 0 removes the cursor. */
export interface Cursor {
  /** Unique within its log. */
  readonly name: string;
  /** Usually the index of the last record that was handled. */
  readonly position: number;
}

/** A cursor that an append sets. The append is refused if another writer has moved the cursor in the meantime. */
export interface CursorMove extends Cursor {
  /**
   * The position that the cursor must have before the append; 0 if the cursor must not exist.
   * @defaultValue any position lower than the new `position`
   */
  readonly from?: number;
}

/**
 * Makes changes depend on the changes that a client has sent before them, without waiting for their answers. A mark
 * covers the change that carries it, and the later changes of the same log in the same command, up to that log's next
 * mark. They are executed only if `sequence` is 1, or if all changes under the previous number have succeeded.
 */
export interface SequenceMark {
  /** A random id that the client has chosen. */
  readonly lane: number;
  readonly sequence: number;
}

/** The fields of the operations that a client keeps in order: `acquire`, and those that have a fence. */
interface LaneChange {
  readonly log: string;
  readonly mark?: SequenceMark;
}

/** The fields of an operation that only the log's current writer may perform. */
export interface Fenced extends LaneChange {
  /**
   * The writer's fencing token, from `acquire`. The operation is refused if the log now has a different fence, for
   * example because another writer has acquired the log. 0 is accepted only if no writer has acquired the log.
   */
  readonly fence: number;
  /** A precondition: this record must be part of its log's history. A record that was trimmed still counts. */
  readonly basedOn?: RecordId;
}

export interface Append extends Fenced {
  readonly kind: typeof OPERATION.append;
  /** The index that the first record must get. 0 accepts any index. */
  readonly at: number;
  readonly cursor: CursorMove | null;
  readonly records: NewRecords;
}

export interface TruncatePrefix extends Fenced {
  readonly kind: typeof OPERATION.truncatePrefix;
  readonly upTo: number;
  /** Drops the records even if a reader holds them. */
  readonly dropUnread?: true;
}

export type Operation =
  | Append
  | GroupOperation
  | HiddenOperation
  | (Fenced & { readonly kind: typeof OPERATION.delete })
  | TruncatePrefix
  | { readonly kind: typeof OPERATION.hold; readonly log: string; readonly cursor: Cursor }
  | (Fenced & { readonly kind: typeof OPERATION.setCursor; readonly cursor: Cursor })
  | (LaneChange & { readonly kind: typeof OPERATION.acquire })
  | { readonly kind: typeof OPERATION.releaseHold }
  | StreamOperation
  | TierOperation;

export const isLaneChange = (operation: Operation): operation is Operation & LaneChange =>
  'fence' in operation || operation.kind === OPERATION.acquire;

export interface Answer {
  readonly status: number;
  /**
   * - On success: the index of an append's first record, the new fence after `acquire`, or the number of records
   *   that a trim has left to readers.
   * - On a refusal: the number that caused it. Depending on `status`, that is the log's next index, the log's fence,
   *   the cursor's position, or the limit that was reached.
   */
  readonly value: number;
  /**
   * Up to 255 further numbers, whose meaning depends on the operation. For example, an append may answer `[1]`, which
   * means "this log is not a JSON stream".
   *
   * All answers of one command together must fit in MAX_KEPT_ANSWER_BYTES, or the client's session cannot store them
   * for a retry.
   */
  readonly details?: readonly number[];
}

const ANSWER_BYTES = 10;
const NO_CURSOR: Cursor = { name: '', position: 0 };

/** Returns the name of the cursor with which a receiving shard holds the sender's log. */
export const deliveryCursorOf = (receiver: string): string => `delivery:${receiver}`;
const DELIVERY_CURSOR = new RegExp(`^${deliveryCursorOf('[!-~]{1,191}')}$`);
/** A reader at this position needs no record any more. */
export const END_OF_HOLD = Number.MAX_SAFE_INTEGER;

/**
 * Encodes one operation. `memory` is either a buffer to write into, or the initial size of a new buffer. The result may
 * be a view of the given buffer. Throws a RangeError if a number is not an integer from 0 to 2^53 - 1.
 */
export function encodeOperation(operation: Operation, memory: number | Buffer = 256): Uint8Array {
  if (operation.kind === OPERATION.releaseHold) return Uint8Array.of(operation.kind);
  if (isGroupOperation(operation)) return encodeGroupOperation(operation);
  if (isStreamOperation(operation)) return encodeStreamOperation(operation, memory);
  if (isHiddenOperation(operation)) return encodeHiddenOperation(operation);
  const writer = new ByteWriter(memory);
  if ('mark' in operation && operation.mark !== undefined) {
    writer.u8(OPERATION.mark);
    writer.u64(operation.mark.lane);
    writer.u64(operation.mark.sequence);
  }
  if ('dropUnread' in operation) writer.u8(OPERATION.dropUnread);
  if ('basedOn' in operation) {
    writer.u8(OPERATION.basedOn);
    RECORD_ID.write(writer, operation.basedOn!);
  }
  if (isTierOperation(operation)) {
    writer.raw(encodeTierOperation(operation));
    return writer.written();
  }
  writer.u8(operation.kind);
  writer.ascii(operation.log);
  if ('fence' in operation) writer.u64(operation.fence);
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
    case OPERATION.hold:
      writeCursor(writer, operation.cursor);
      break;
  }
  return writer.written();
}

/**
 * Decodes all operations of a command up front, so that a malformed command throws before any operation is applied.
 * Records are views of `command`. `outOfLineBytes` is the length of the command's out-of-line value. `version` is
 * the version of the named logs whose operations are accepted.
 */
export function decodeCommand(command: Uint8Array, outOfLineBytes = 0, version = LOGS_VERSION): readonly Operation[] {
  const reader = new ByteReader(command);
  const operations: Operation[] = [];
  while (reader.offset < command.length) {
    if (operations.length === MAX_OPERATIONS) throw new Error(`a command has at most ${MAX_OPERATIONS} operations`);
    const operation = readOperation(reader, version);
    const outOfLineRecords = outOfLineRecordsOf(operation);
    if (outOfLineRecords !== null && (outOfLineBytes === 0 || endOf(outOfLineRecords) > outOfLineBytes))
      // Do not reword this message. It becomes the command's replicated result, which must be the same in all versions.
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

/**
 * Decodes a command's result. Throws BAD_FRAME if the result does not consist of `count` answers. That can happen if
 * the cluster runs another state machine.
 */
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
    throw new ScriptoriumError('BAD_FRAME', 'the answer is not in the format of named logs', {
      outcome: 'unknown',
      cause,
    });
  }
  return answers;
}

function readDetails(reader: ByteReader, count: number): number[] {
  const details = new Array<number>(count);
  for (let at = 0; at < count; at++) details[at] = reader.u64();
  return details;
}

function writeCursor(writer: ByteWriter, { name, position }: Cursor): void {
  writer.ascii(name);
  writer.u64(position);
}

const readCursor = (reader: ByteReader, pattern = NAME): Cursor => ({
  name: reader.ascii(pattern),
  position: reader.u64(),
});

function readOperation(reader: ByteReader, version: number): Operation {
  const kind = reader.u8();
  if (kind !== OPERATION.mark) return readUnmarked(kind, reader, version);
  const mark = { lane: reader.u64(), sequence: reader.u64() };
  const operation = readUnmarked(reader.u8(), reader, version);
  if (!isLaneChange(operation)) throw new Error(`operation ${operation.kind} cannot have a sequence mark`);
  return Object.assign(operation, { mark });
}

function readUnmarked(kind: number, reader: ByteReader, version: number): Operation {
  if (kind === OPERATION.hold && version >= 7)
    return { kind, log: reader.ascii(NAME), cursor: readCursor(reader, DELIVERY_CURSOR) };
  if (isHiddenKind(kind, version)) return readHiddenOperation(kind, reader);
  if (kind !== OPERATION.dropUnread || version < 7) return readWithBase(kind, reader);
  const operation = readWithBase(reader.u8(), reader);
  if (operation.kind !== OPERATION.truncatePrefix && operation.kind !== TIER_OPERATION.setRetention)
    throw new Error(`operation ${operation.kind} drops no records`);
  return Object.assign(operation, { dropUnread: true } as const);
}

function readWithBase(kind: number, reader: ByteReader): Operation {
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
