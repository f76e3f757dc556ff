/**
 * The client's decoding of answers from a typed state machine. The machine answers each call with an outcome: a status
 * and an encoded value (see format/calls.ts). The functions here turn an outcome into a result or a thrown error.
 */

import { type InputIssue, isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import type { CallOptions, LogService } from '../../../node/client/log-service.ts';
import {
  type CallOutcome,
  decodeOutcomes,
  type MachineDescription,
  OUTCOME,
  type Overload,
  type RefusalFields,
  TYPED_QUERY,
} from '../format/calls.ts';
import { Refusal } from '../format/refusal.ts';
import { decodeValue } from '../values/index.ts';

export type Reader = Pick<LogService, 'read'>;

const NOT_EXECUTED = { outcome: 'not-executed' } as const;

/** Returns the result of the call `name`, or throws its error. */
export function resultOf(name: string, { status, value: bytes }: CallOutcome): unknown {
  const value = decode(bytes);
  switch (status) {
    case OUTCOME.returned:
      return value;
    case OUTCOME.refused:
      throw new Refusal((value as RefusalFields).code, (value as RefusalFields).data);
    case OUTCOME.invalid:
      throw invalidInput(name, value as InputIssue[]);
    case OUTCOME.failed:
      throw new ScriptoriumError('COMMAND_FAILED', String(value), NOT_EXECUTED);
    case OUTCOME.unknown:
    case OUTCOME.keyReused:
      throw new ScriptoriumError('BAD_OPTION', String(value));
    case OUTCOME.overloaded: {
      if (!Array.isArray(value)) throw new ScriptoriumError('OVERLOADED', String(value));
      const [message, retryAfterMillis] = value as unknown as Overload;
      throw new ScriptoriumError('OVERLOADED', message, { retryAfterMillis });
    }
    default:
      throw unreadable(new Error(`unknown outcome status ${status}`));
  }
}

export function invalidInput(name: string, issues: readonly InputIssue[]): ScriptoriumError {
  const reasons = issues.map(({ path, message }) => (path.length === 0 ? message : `${path.join('.')}: ${message}`));
  return new ScriptoriumError('INVALID_INPUT', `the input of ${name} is not valid: ${reasons.join('; ')}`, { issues });
}

/** Decodes the answer to the query `name`. Returns the query's result, or throws the query's error. */
export function answerOf(name: string, answer: Uint8Array): unknown {
  try {
    return resultOf(name, decodeOutcomes(answer, 1)[0] as CallOutcome);
  } catch (error) {
    throw notTypedIfUnreadable(error);
  }
}

/** Sends an encoded query, and resolves with its decoded result. `name` is used in error messages. */
export const ask = (service: Reader, name: string, query: Uint8Array, options: CallOptions): Promise<unknown> =>
  service.read(query, options).then(
    (answer) => answerOf(name, answer),
    (error: unknown) => Promise.reject(readFailure(error)),
  );

/**
 * Converts the error of a failed read into the error for the caller. A typed machine reports a failing query in its
 * answer, and does not throw. So if the machine threw, or its answer is unreadable, the machine is not a typed one.
 */
export const readFailure = (error: unknown): unknown =>
  isScriptoriumError(error) && (error.code === 'COMMAND_FAILED' || error.code === 'BAD_FRAME')
    ? notTyped(error)
    : error;

const notTypedIfUnreadable = (error: unknown): unknown =>
  isScriptoriumError(error) && error.code === 'BAD_FRAME' ? notTyped(error) : error;

const notTyped = (cause: unknown): ScriptoriumError =>
  new ScriptoriumError(
    'BAD_OPTION',
    "nothing was done, because this cluster's state machine was not made by defineMachine; check the addresses, or use `propose` and `read` instead",
    { cause },
  );

const unreadable = (cause: unknown): ScriptoriumError =>
  new ScriptoriumError('BAD_FRAME', "cannot decode the state machine's answer", { outcome: 'unknown', cause });

function decode(bytes: Uint8Array): unknown {
  try {
    return decodeValue(bytes);
  } catch (cause) {
    throw unreadable(cause);
  }
}

/** Fetches the name, version and handler names of the cluster's machine. Rejects with BAD_OPTION if it is not typed. */
export const describeMachine = async (service: LogService, options: CallOptions): Promise<MachineDescription> =>
  (await ask(service, 'describe', Uint8Array.of(TYPED_QUERY.describe), options)) as MachineDescription;
