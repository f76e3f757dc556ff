/**
 * Binary format of what is sent to a typed state machine, and of its answers. Integers are little-endian, a name is a
 * `u8 length` and ASCII, and a value is a `u32 length` and bytes of the value format. A command or query is a `u8 kind`, and then:
 *
 *   calls: for each call its name, its idempotency key as `u8 length` and UTF-8 (empty: none), and its input as a value.
 *   query: the same, with one call and no key.
 *   describe, fit, timerProbes, definitionSummary: nothing. checkDefinitionSummary: the value that `definitionSummary` has answered.
 *   state, probe: bytes of the value format; see state.ts and probes.ts.
 *   Those of timers, and their answers, are in timers/format.ts.
 *   expire, rollback: nothing. approvedPlan: an `ApprovedPlan` in the value format; it throws unless a rollback keeps to it.
 *
 * The answer has an outcome for each call, or else one (none for those that only throw): a `u8 status` and a value.
 */

import { ScriptoriumError } from '../../../base/errors.ts';
import { ByteReader } from '../../../wire/byte-reader.ts';
import { putU32 } from '../../../wire/byte-writer.ts';
import { copyBytes, isAsciiAt, utf8At, utf8Length, writeUtf8 } from '../values/text.ts';

/** Commands and queries of a lower kind belong to the named logs. */
export const FIRST_TYPED_KIND = 200;
export const TYPED_COMMAND = { calls: 200, fire: 201, retryTimers: 210, dropTimers: 211, expire: 220 } as const;
/** `fit` throws if the code does not fit the state or its timers. */
export const TYPED_QUERY = {
  query: 200,
  describe: 202,
  fit: 203,
  watch: 204,
  failedTimers: 210,
  state: 220,
  probe: 221,
  timerProbes: 222,
  definitionSummary: 223,
  checkDefinitionSummary: 224,
  rollback: 230,
  approvedPlan: 231,
} as const;

/** What became of a call. Only `returned` has changed the state. */
export const OUTCOME = {
  /** The value is what the handler has returned. */
  returned: 0,
  /** The value is a `RefusalFields`. */
  refused: 1,
  /** The input does not match the schema. The value is a list of `InputIssue`. */
  invalid: 2,
  /** The handler has thrown. Here and below, the value is a message. */
  failed: 3,
  /** The machine has no such name that a client may call. */
  unknown: 4,
  /** The idempotency key was used for another command or input. */
  keyReused: 5,
  /** A bound is reached. The same call may succeed later. */
  overloaded: 6,
  /** Not run, because the results before it have filled those of the entry. The client sends it again. */
  deferred: 7,
} as const;

/** Whether such an outcome may quote an error of Node.js or a line of the source, and so differ between workers. */
export const isWorded = (status: number): boolean => status === OUTCOME.failed || status === OUTCOME.invalid;

/** The name of a command or query. */
export const CALL_NAME = /^[!-~]{1,200}$/;
const MAX_CALLS = 4096;
export const MAX_KEY_BYTES = 255;

export interface Call {
  readonly name: string;
  /** The idempotency key; empty if there is none. */
  readonly key: string;
  /** In the value format. */
  readonly input: Uint8Array;
}

export interface CallOutcome {
  readonly status: number;
  /** In the value format. */
  readonly value: Uint8Array;
}

export interface RefusalFields {
  readonly code: string;
  readonly data: unknown;
}

/** The answer to `describe`. */
export interface MachineDescription {
  readonly name: string;
  readonly version: number;
  readonly commands: readonly string[];
  readonly queries: readonly string[];
}

/** Throws a RangeError if a name or key is too long. */
export function encodeCalls(kind: number, calls: readonly Call[]): Uint8Array {
  let length = 1;
  for (const { name, key, input } of calls) length += name.length + utf8Length(key) + input.length + 6;
  const bytes = Buffer.allocUnsafe(length);
  let at = bytes.writeUInt8(kind);
  for (const { name, key, input } of calls)
    at = writeValue(input, bytes, writeText(key, bytes, writeText(name, bytes, at)));
  return bytes;
}

function writeText(text: string, bytes: Buffer, start: number): number {
  const end = writeUtf8(text, bytes, start + 1);
  bytes.writeUInt8(end - start - 1, start);
  return end;
}

function writeValue(value: Uint8Array, bytes: Buffer, start: number): number {
  putU32(bytes, start, value.length);
  return copyBytes(value, bytes, start + 4);
}

/** Decodes all calls, so that malformed bytes throw before anything is changed. Inputs are views of `bytes`. */
export function decodeCalls(bytes: Uint8Array): Call[] {
  const reader = new ByteReader(bytes, 1);
  const nextValue = valuesOf(reader, bytes);
  const calls: Call[] = [];
  for (let name = ''; !reader.isAtEnd; ) {
    if (calls.length === MAX_CALLS) throw new Error(`a command has at most ${MAX_CALLS} calls`);
    // Most calls have the name of the one before.
    const isSame = name !== '' && bytes[reader.offset] === name.length && isAsciiAt(name, bytes, reader.offset + 1);
    if (isSame) reader.skip(1 + name.length);
    else name = reader.ascii(CALL_NAME);
    const keyBytes = reader.u8();
    const key = keyBytes === 0 ? '' : utf8At(bytes, reader.skip(keyBytes), keyBytes);
    calls.push({ name, key, input: nextValue() });
  }
  return calls;
}

export function encodeOutcomes(outcomes: readonly CallOutcome[]): Uint8Array {
  const bytes = Buffer.allocUnsafe(outcomes.reduce((sum, { value }) => sum + value.length + 5, 0));
  let at = 0;
  for (const { status, value } of outcomes) {
    bytes[at] = status;
    at = writeValue(value, bytes, at + 1);
  }
  return bytes;
}

/** Leaves out the messages of errors and schemas. Copies nothing if there are none. */
export function withoutMessages(answer: Uint8Array): Uint8Array {
  const kept: Uint8Array[] = [];
  let from = 0;
  for (const reader = new ByteReader(answer); !reader.isAtEnd; ) {
    const status = reader.u8();
    const length = reader.u32();
    const start = reader.skip(length);
    if (!isWorded(status)) continue;
    kept.push(answer.subarray(from, start - 4));
    from = start + length;
  }
  return from === 0 ? answer : Buffer.concat([...kept, answer.subarray(from)]);
}

/** Throws BAD_FRAME unless there are `count` outcomes: another state machine may have taken the command. */
export function decodeOutcomes(answer: Uint8Array, count: number): CallOutcome[] {
  const reader = new ByteReader(answer);
  const nextValue = valuesOf(reader, answer);
  const outcomes: CallOutcome[] = [];
  try {
    while (outcomes.length < count) outcomes.push({ status: reader.u8(), value: nextValue() });
    reader.end();
  } catch (cause) {
    const message = 'the answer is not that of a state machine made by defineMachine';
    throw new ScriptoriumError('BAD_FRAME', message, { outcome: 'unknown', cause });
  }
  return outcomes;
}

/** Most values have a few bytes. `reader.raw` makes a Buffer of each, which costs more than to decode it. */
function valuesOf(reader: ByteReader, { buffer, byteOffset }: Uint8Array): () => Uint8Array {
  return () => {
    const length = reader.u32();
    return new Uint8Array(buffer, byteOffset + reader.skip(length), length);
  };
}

/** Whether `client.logs[name]` means something else than a log: a method, or what `await` and `JSON.stringify` look for. */
export const isTakenLogName = (name: string): boolean =>
  name in Object.prototype || ['log', 'list', 'follow', 'releaseHold', 'then', 'toJSON'].includes(name);
