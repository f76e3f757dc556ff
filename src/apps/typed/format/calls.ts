/**
 * The binary format of the commands and queries of a typed state machine, and of its answers. A call is one invocation
 * of a user's handler; one command in the log may hold many calls.
 *
 * Integers are little-endian. A name is a `u8 length` and ASCII. A value is a `u32 length` and bytes in the value
 * format (docs/internals/value-format.md). A command or query begins with a `u8 kind`. What follows depends on the
 * kind:
 *
 *   calls:                     for each call its annotations, its name, its idempotency key (`u8 length` and UTF-8;
 *                              empty if there is none), and its input as a value
 *   query:                     the same as `calls`, with exactly one call and an empty key
 *   state, probe:              a `StateRequest` (state.ts) or a `Probe` (probes.ts) in the value format
 *   checkDefinitionSummary:    a `DefinitionSummary` in the value format, as the query `definitionSummary` returns it
 *   approvedPlan:              an `ApprovedPlan` (rollback.ts) in the value format
 *   watch:                     see watch.ts
 *   timed:                     a whole `query`, which the worker answers together with its stage times
 *   retryTimers, dropTimers,
 *   failedTimers:              see timers/format.ts, which also has the answers to these and to `fire`
 *   deliver, deliverTraced,
 *   skipDelivery:              see deliveries/format.ts, which also has the answers
 *   place:                     see placement.ts
 *   all other kinds:           nothing
 *
 * An annotation is an optional field of a call, such as the scope of its key: a `u8 tag`, a `u8 length` and bytes. Every
 * tag is greater than the length of any name, so a call without annotations costs no extra byte.
 *
 * An answer is a list of outcomes, each a `u8 status` and a value. The answer to `calls` has one outcome for each call,
 * and the answer to a query has one outcome. The queries `fit`, `checkDefinitionSummary` and `approvedPlan` are checks:
 * they throw if the check fails, and otherwise give an empty answer.
 *
 * The worker may append one more outcome, with the status 255, to the answer to `timed` or to calls of which one has
 * the annotation `trace`. That outcome holds the stage times (telemetry.ts), and is no part of the replicated result.
 */

import { ScriptoriumError } from '../../../base/errors.ts';
import { ByteReader } from '../../../wire/byte-reader.ts';
import { putU32 } from '../../../wire/byte-writer.ts';
import { FIRST_FREE_KIND } from '../../kinds.ts';
import { copyBytes, isAsciiAt, utf8At, utf8Length, writeUtf8 } from '../values/text.ts';
import type { ShardKey } from './definition.ts';
import type { Revisions } from './revisions.ts';

/** Commands and queries whose kind is below this number are passed on to the machine's named logs. */
export const FIRST_TYPED_KIND = FIRST_FREE_KIND;
export const TYPED_COMMAND = {
  calls: 200,
  fire: 201,
  deliver: 202,
  skipDelivery: 203,
  deliverTraced: 204,
  retryTimers: 210,
  dropTimers: 211,
  expire: 220,
  // ../../placement/format.ts has the next two numbers.
} as const;
/**
 * The kinds of queries. `fit` is sent to new code in a dry run, and throws if that code cannot work with the state that
 * the old code has left.
 */
export const TYPED_QUERY = {
  query: 200,
  describe: 202,
  fit: 203,
  watch: 204,
  timed: 240,
  failedTimers: 210,
  state: 220,
  probe: 221,
  timerProbes: 222,
  definitionSummary: 223,
  checkDefinitionSummary: 224,
  rollback: 230,
  approvedPlan: 231,
} as const;

/**
 * The statuses of an outcome. The status also says what the outcome's value holds. Only a call with the status
 * `returned` can have changed the state.
 */
export const OUTCOME = {
  /** The value is what the handler has returned. */
  returned: 0,
  /** The handler threw a `Refusal`. The value is a `RefusalFields`. */
  refused: 1,
  /** The input does not match the schema. The value is a list of `InputIssue`. */
  invalid: 2,
  /** The handler threw another error. For this status and all that follow, the value is a message. */
  failed: 3,
  /** The machine has no command or query of this name. */
  unknown: 4,
  /** The idempotency key was used for another command or input. */
  keyReused: 5,
  /** A limit was reached. The same call may succeed later. In place of a message, the value may be an `Overload`. */
  overloaded: 6,
  /** The call did not run, because the results of earlier calls in its log entry were too large. The client retries. */
  deferred: 7,
  /** The call did not run, because its annotation `code` names other code than the running code. */
  otherCode: 8,
} as const;

/** The status of the extra outcome that holds stage times. */
export const STAGE_TIMES_STATUS = 255;

const OUTCOME_NAMES = new Map<number, string>(
  Object.entries(OUTCOME).map(([name, status]) => [status, name.replace(/[A-Z]/g, '-$&').toLowerCase()]),
);
/** Returns the name of a status in log lines and metrics, such as `key-reused`. */
export const outcomeNameOf = (status: number): string => OUTCOME_NAMES.get(status) ?? String(status);

/**
 * Returns true if an outcome with this status holds error messages that may differ between workers. Such a message may
 * quote an error of Node.js or a source line. An `invalid` outcome holds its messages in its list of `InputIssue`.
 */
export const hasErrorMessage = (status: number): boolean => status === OUTCOME.failed || status === OUTCOME.invalid;

/** Matches a valid name of a command or query: 1 to 200 printable ASCII characters, without spaces. */
export const CALL_NAME = /^[!-~]{1,200}$/;
const MAX_CALLS = 4096;
export const MAX_KEY_BYTES = 255;

/** The tag of each annotation. All annotations are UTF-8 text of 1 to 255 bytes. */
const ANNOTATION_TAGS = { scope: 240, trace: 241, code: 242 } as const;
type AnnotationName = keyof typeof ANNOTATION_TAGS;
const ANNOTATION_NAMES = Object.keys(ANNOTATION_TAGS) as AnnotationName[];
const FIRST_ANNOTATION_TAG = ANNOTATION_TAGS.scope;

/**
 * Returns the id of some code: the first half of its hash. The annotation `code` holds such an id. It says that the
 * caller has compared its own code with that code, and that the call may run only under that code. In a command, the
 * annotation of the first call applies to all calls.
 */
export const codeIdOf = (hash: string): string => hash.slice(0, CODE_ID_LENGTH);
const CODE_ID_LENGTH = 16;
/** The size of the annotation `code`. */
export const CODE_ANNOTATION_BYTES = 2 + CODE_ID_LENGTH;
/** The id of no code. A call with this id never runs, but a known idempotency key still returns its first outcome. */
export const NO_CODE = '-';

/** The optional fields of a call. */
type Annotations = { readonly [Name in AnnotationName]?: string | undefined };

export interface Call {
  readonly name: string;
  /** The idempotency key; empty if there is none. */
  readonly key: string;
  /** The handler's input, encoded in the value format. */
  readonly input: Uint8Array;
  readonly annotations?: Annotations | undefined;
}

export interface CallOutcome {
  readonly status: number;
  /** The result, refusal or message, encoded in the value format. `OUTCOME` says which. */
  readonly value: Uint8Array;
}

/** The value of an outcome that says when to retry. */
export type Overload = readonly [message: string, retryAfterMillis: number];

export interface RefusalFields {
  readonly code: string;
  readonly data: unknown;
}

/** The answer to `describe`. */
export interface MachineDescription {
  readonly name: string;
  readonly version: number;
  /** The version of the typed runtime that runs the machine. */
  readonly runtime: number;
  /**
   * The ids of the running code and of the code that it has replaced, oldest first (runtime/code-history.ts). The list
   * is empty until the log names its code.
   */
  readonly codes: readonly string[];
  readonly commands: readonly string[];
  readonly queries: readonly string[];
  /** The `shardKeys` of the definition, by the name of the command or query. Absent if it has none. */
  readonly shardKeys?: ReadonlyMap<string, ShardKey>;
  /** The handlers whose revision is not the default. Absent if there are none. */
  readonly revisions?: Revisions;
}

/** Returns how many bytes a call takes in a command or query. */
export function bytesOfCall({ name, key, input, annotations }: Call): number {
  let bytes = 1 + name.length + 1 + utf8Length(key) + 4 + input.length;
  if (annotations !== undefined)
    for (const annotation of ANNOTATION_NAMES) {
      const text = annotations[annotation];
      if (text !== undefined) bytes += 2 + utf8Length(text);
    }
  return bytes;
}

/**
 * Encodes calls as a command or query of this kind. Throws a RangeError if a name or key is too long.
 * @param code - The annotation `code` for the first call.
 */
export function encodeCalls(kind: number, calls: readonly Call[], code?: string): Uint8Array {
  let length = code === undefined ? 1 : 3 + code.length;
  for (const call of calls) length += bytesOfCall(call);
  const bytes = Buffer.allocUnsafe(length);
  let at = bytes.writeUInt8(kind);
  if (code !== undefined) at = writeText(code, bytes, bytes.writeUInt8(ANNOTATION_TAGS.code, at));
  for (const { name, key, input, annotations } of calls) {
    if (annotations !== undefined) at = writeAnnotations(annotations, bytes, at);
    at = writeValue(input, bytes, writeText(key, bytes, writeText(name, bytes, at)));
  }
  return bytes;
}

function writeAnnotations(annotations: Annotations, bytes: Buffer, start: number): number {
  let at = start;
  for (const annotation of ANNOTATION_NAMES) {
    const text = annotations[annotation];
    if (text !== undefined) at = writeText(text, bytes, bytes.writeUInt8(ANNOTATION_TAGS[annotation], at));
  }
  return at;
}

function writeText(text: string, bytes: Buffer, start: number): number {
  const end = writeUtf8(text, bytes, start + 1);
  const length = end - start - 1;
  if (length > 0xff) throw new RangeError(`a name, key or annotation has ${length} bytes; the limit is 255`);
  bytes[start] = length;
  return end;
}

function writeValue(value: Uint8Array, bytes: Buffer, start: number): number {
  putU32(bytes, start, value.length);
  return copyBytes(value, bytes, start + 4);
}

/**
 * Decodes the calls of a command or query. All calls are decoded up front, so that malformed bytes cause an error
 * before any call has run. The inputs share memory with `bytes`.
 */
export function decodeCalls(bytes: Uint8Array): Call[] {
  const reader = new ByteReader(bytes, 1);
  const nextValue = valuesOf(reader, bytes);
  const calls: Call[] = [];
  for (let name = ''; !reader.isAtEnd; ) {
    if (calls.length === MAX_CALLS) throw new Error(`a command has at most ${MAX_CALLS} calls`);
    const isAnnotated = bytes[reader.offset]! >= FIRST_ANNOTATION_TAG;
    const annotations = isAnnotated ? readAnnotations(reader, bytes) : undefined;
    // Most calls have the same name as the previous call, whose string is then reused.
    const isSame = name !== '' && bytes[reader.offset] === name.length && isAsciiAt(name, bytes, reader.offset + 1);
    if (isSame) reader.skip(1 + name.length);
    else name = reader.ascii(CALL_NAME);
    const keyBytes = reader.u8();
    const key = keyBytes === 0 ? '' : utf8At(bytes, reader.skip(keyBytes), keyBytes);
    calls.push({ name, key, input: nextValue(), annotations });
  }
  return calls;
}

function readAnnotations(reader: ByteReader, bytes: Uint8Array): Annotations {
  const annotations: { [Name in AnnotationName]?: string } = {};
  while ((bytes[reader.offset] ?? 0) >= FIRST_ANNOTATION_TAG) {
    const tag = reader.u8();
    const name = ANNOTATION_NAMES[tag - FIRST_ANNOTATION_TAG];
    const length = reader.u8();
    if (name === undefined || length === 0 || name in annotations)
      throw new Error(`a call has an unknown, empty or repeated annotation with the tag ${tag}`);
    annotations[name] = utf8At(bytes, reader.skip(length), length);
  }
  return annotations;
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

/**
 * Removes the error messages from an encoded answer, so that the answers of different workers can be compared. Returns
 * `answer` itself if it has no such message.
 */
export function withoutMessages(answer: Uint8Array): Uint8Array {
  const kept: Uint8Array[] = [];
  let from = 0;
  for (const reader = new ByteReader(answer); !reader.isAtEnd; ) {
    const status = reader.u8();
    const length = reader.u32();
    const start = reader.skip(length);
    if (!hasErrorMessage(status)) continue;
    kept.push(answer.subarray(from, start - 4));
    from = start + length;
  }
  return from === 0 ? answer : Buffer.concat([...kept, answer.subarray(from)]);
}

/**
 * Decodes `count` outcomes, and after them the outcome with stage times if there is one. Throws BAD_FRAME for any other
 * content, such as the answer of a byte-level machine.
 */
export function decodeOutcomes(answer: Uint8Array, count: number): CallOutcome[] {
  const reader = new ByteReader(answer);
  const nextValue = valuesOf(reader, answer);
  const outcomes: CallOutcome[] = [];
  try {
    while (outcomes.length < count) outcomes.push({ status: reader.u8(), value: nextValue() });
    if (answer[reader.offset] === STAGE_TIMES_STATUS) outcomes.push({ status: reader.u8(), value: nextValue() });
    reader.end();
  } catch (cause) {
    const message = 'the answer does not come from a state machine made by defineMachine';
    throw new ScriptoriumError('BAD_FRAME', message, { outcome: 'unknown', cause });
  }
  return outcomes;
}

/**
 * Returns a function that reads the next length-prefixed value as a Uint8Array view. `reader.raw` would return a
 * Buffer, and creating a Buffer costs more than decoding a typical value of a few bytes.
 */
function valuesOf(reader: ByteReader, { buffer, byteOffset }: Uint8Array): () => Uint8Array {
  return () => {
    const length = reader.u32();
    return new Uint8Array(buffer, byteOffset + reader.skip(length), length);
  };
}

/**
 * Returns true if `name` cannot name an event log. Clients reach such a log as `client.logs[name]`, so the name must
 * not be a method of `client.logs`, or a method that `await` or `JSON.stringify` would call.
 */
export const isTakenLogName = (name: string): boolean =>
  name in Object.prototype || ['log', 'list', 'follow', 'releaseHold', 'then', 'toJSON'].includes(name);
