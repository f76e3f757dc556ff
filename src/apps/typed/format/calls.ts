/**
 * Binary format of what is sent to a typed state machine, and of its answers. Integers are little-endian, a name is a
 * `u8 length` and ASCII, and a value is a `u32 length` and bytes of the value format. A command or query is a `u8 kind`, and then:
 *
 *   calls: for each call its name, its idempotency key as `u8 length` and UTF-8 (empty: none), and its input as a value.
 *   query, check: the same. A query has one call, and no key.
 *   describe, fit: nothing.
 *
 * The answer has an outcome for each call, and one for `describe`: a `u8 status` and a value. If all calls pass a check,
 * the answer is `ALL_PASSED` instead.
 */
import { ByteReader, ByteWriter, ScriptoriumError } from '../../../service.ts';

/** Commands and queries of a lower kind belong to the named logs. */
export const FIRST_TYPED_KIND = 200;
export const TYPED_COMMAND = { calls: 200, fire: 201 } as const;
/** `check` validates the inputs of commands, and runs none. `fit` throws if the code does not fit the state or its timers. */
export const TYPED_QUERY = { query: 200, check: 201, describe: 202, fit: 203, watch: 204 } as const;

/** What became of a call. Only `returned` has changed the state. */
export const OUTCOME = {
  /** The value is what the handler has returned; undefined after a check. */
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

/** No outcome begins with this byte, and no other kind of state machine is likely to answer so. */
export const ALL_PASSED: Uint8Array = Buffer.from('\xffpassed', 'latin1');
export const haveAllPassed = (answer: Uint8Array): boolean => Buffer.compare(answer, ALL_PASSED) === 0;

/** Throws a RangeError if a name or key is too long. */
export function encodeCalls(kind: number, calls: readonly Call[]): Uint8Array {
  const bytes = calls.reduce((sum, { name, key, input }) => sum + name.length + key.length + input.length + 6, 1);
  const writer = new ByteWriter(bytes);
  writer.u8(kind);
  for (const { name, key, input } of calls) {
    writer.ascii(name);
    writer.u8(key === '' ? 0 : Buffer.byteLength(key));
    if (key !== '') writer.raw(Buffer.from(key));
    writer.u32(input.length);
    writer.raw(input);
  }
  return writer.written();
}

/** Decodes all calls, so that malformed bytes throw before anything is changed. Inputs are views of `bytes`. */
export function decodeCalls(bytes: Uint8Array): Call[] {
  const reader = new ByteReader(bytes, 1);
  const nextValue = valuesOf(reader, bytes);
  const calls: Call[] = [];
  while (!reader.isAtEnd) {
    if (calls.length === MAX_CALLS) throw new Error(`a command has at most ${MAX_CALLS} calls`);
    const name = reader.ascii(CALL_NAME);
    const keyBytes = reader.u8();
    const key = keyBytes === 0 ? '' : Buffer.from(reader.raw(keyBytes)).toString();
    calls.push({ name, key, input: nextValue() });
  }
  return calls;
}

export function encodeOutcomes(outcomes: readonly CallOutcome[]): Uint8Array {
  const writer = new ByteWriter(outcomes.reduce((sum, { value }) => sum + value.length + 5, 0));
  for (const { status, value } of outcomes) {
    writer.u8(status);
    writer.u32(value.length);
    writer.raw(value);
  }
  return writer.written();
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
