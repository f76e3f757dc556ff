/**
 * Turns what a user's schema or handler returns or throws into an outcome: the status and encoded value that the client
 * gets for its call. Every worker must compute the same outcome for a command, whichever computer it runs on. Only
 * error messages may differ (see `hasErrorMessage` in format/calls.ts).
 */

import { types } from 'node:util';
import type { InputIssue } from '../../../base/errors.ts';
import { shardOf } from '../../../base/shard-of.ts';
import { rethrowFailedAllocation } from '../../../node/machine/failed-allocation.ts';
import { MAX_ERROR_CHARACTERS, textOf } from '../../../node/machine/result-writer.ts';
import type { Placement } from '../../placement/format.ts';
import { type CallOutcome, OUTCOME } from '../format/calls.ts';
import type { CheckedDefinition, Handler, SchemaIssue } from '../format/definition.ts';
import { isRefusal } from '../format/refusal.ts';
import { keyIn, otherShardIssue } from '../format/shard-keys.ts';
import { encodeValue, nativeCopy } from '../values/index.ts';
import { isChangeOfFrozen, placeOf, refusalCount, refusalSince } from './determinism.ts';

const MAX_ISSUES = 20;
const FROZEN_HINT =
  '; if a name like "constructor" has led to a built-in object, which is frozen, keep such names in a Map';

/** Thrown when the runtime itself, rather than the user's handler, fails a call, for example for invalid input. */
export class Rejection extends Error {
  readonly outcome: CallOutcome;

  constructor(status: number, message: string, value: unknown = message) {
    super(message);
    this.outcome = outcomeOf(status, value);
  }
}

export const outcomeOf = (status: number, value: unknown): CallOutcome => ({ status, value: encodeValue(value) });

/**
 * Validates an input, and returns a deep copy of the schema's output. The output may contain one of the schema's
 * default values, which are shared between calls. The copy keeps the handler from changing such a value.
 */
export const validated = (handler: Handler, name: string, input: unknown): unknown =>
  nativeCopy(checkInput(handler, name, input));

/** Throws a `Rejection` if the machine declares a key for the call, and that key belongs to another shard. */
export function checkShardKey(
  { shardKeys }: CheckedDefinition,
  { position, shards }: Placement,
  name: string,
  input: unknown,
): void {
  const where = shards === 1 ? null : (shardKeys?.get(name) ?? null);
  if (where === null) return;
  const key = keyIn(input, where);
  if (typeof key !== 'string') throw invalid(name, [key]);
  const owner = shardOf(key, shards);
  if (owner !== position) throw invalid(name, [otherShardIssue(where, owner, position)]);
}

/** Returns the output of the handler's schema for `input`. Throws a `Rejection` if the input is invalid. */
export function checkInput({ schema }: Handler, name: string, input: unknown): unknown {
  if (schema === null) {
    if (input === undefined) return undefined;
    throw invalid(name, [{ message: 'it takes no input; options come second, after `undefined`' }]);
  }
  const result = verdictOf(schema, name, input);
  if (result.issues !== undefined) throw invalid(name, result.issues);
  return result.value;
}

/**
 * Runs a schema on a value, and returns the schema's output or the issues that it found. Throws in three cases:
 * - The schema is async.
 * - A check in the schema has thrown.
 * - A check has done something that the guards of determinism.ts refuse, such as calling `fetch`. This counts even if
 *   the schema library caught the guard's error.
 */
export function verdictOf(schema: NonNullable<Handler['schema']>, name: string, value: unknown) {
  const refusals = refusalCount();
  const standard = schema['~standard'];
  const result = standard.validate(value);
  const isPromise = isAbandoned(result);
  const refusal = refusalSince(refusals);
  if (refusal !== null) throw refusal;
  if (!isPromise) return result;
  // zod returns a promise not only for an async schema, but also when a check has thrown. To tell the two apart, run
  // zod's synchronous `safeParse`, which rethrows the check's error.
  try {
    if (standard.vendor === 'zod') (schema as { safeParse?(value: unknown): unknown }).safeParse?.(value);
  } catch (error) {
    if (!/during synchronous parse/.test(textOf(error))) throw error;
  }
  throw new Error(`the schema of ${name} is async; a state machine cannot wait, so make such checks before the call`);
}

/**
 * Encodes a handler's result as an outcome. Call this before the call's transaction ends, because `result` may contain
 * drafts of the state, which cannot be read afterwards.
 */
export function returned(result: unknown, maxBytes: number): CallOutcome {
  if (isAbandoned(result))
    throw new Error(
      'the handler has returned a promise; a state machine cannot wait, so emit an event and do the work outside',
    );
  return { status: OUTCOME.returned, value: bounded(result, 'result', maxBytes) };
}

/**
 * Encodes a thrown value as an outcome. Call this before the call's transaction ends, because the data of a thrown
 * `Refusal` may contain drafts. A failed allocation is no outcome, and is thrown again.
 */
export function outcomeOfThrown(thrown: unknown, name: string, maxBytes: number, frozenHint?: string): CallOutcome {
  if (thrown instanceof Rejection) return thrown.outcome;
  try {
    if (!isRefusal(thrown)) throw thrown;
    return { status: OUTCOME.refused, value: bounded({ code: thrown.code, data: thrown.data }, 'refusal', maxBytes) };
  } catch (error) {
    rethrowFailedAllocation(error);
    return outcomeOf(OUTCOME.failed, `${name}: ${describeThrown(error, frozenHint)}`);
  }
}

/**
 * Returns the text of a thrown value, with the user's file and line if the stack has them. `frozenHint` is added if V8
 * has refused to change a frozen object.
 */
export function describeThrown(thrown: unknown, frozenHint = FROZEN_HINT): string {
  const text = textOf(thrown).slice(0, MAX_ERROR_CHARACTERS);
  try {
    // Report no file and line for a stack overflow, because the place of the overflow can differ between workers.
    if (!(types.isNativeError(thrown) || thrown instanceof DOMException) || text.includes('Maximum call stack'))
      return text;
    const place = placeOf(thrown);
    const message = isChangeOfFrozen(thrown) ? text + frozenHint : text;
    return place === undefined ? message : `${message} (${place})`;
  } catch {
    return text;
  }
}

/**
 * Whether `value` is a promise. A state machine never awaits a promise, so this also attaches an empty `catch` handler.
 * Without that handler, a rejected promise would end the thread.
 */
export function isAbandoned(value: unknown): value is Promise<unknown> {
  if (typeof value !== 'object' || !(value instanceof Promise)) return false;
  value.catch(() => {});
  return true;
}

function bounded(value: unknown, what: string, maxBytes: number): Uint8Array {
  const bytes = encodeValue(value, what);
  if (bytes.length > maxBytes) throw new RangeError(`the ${what} has ${bytes.length} bytes, and may have ${maxBytes}`);
  return bytes;
}

export function invalid(name: string, found: readonly SchemaIssue[]): Rejection {
  const issues = issuesOf(found);
  return new Rejection(OUTCOME.invalid, `the input of ${name} is invalid: ${describeIssues(issues)}`, issues);
}

export function issuesOf(found: readonly SchemaIssue[]): InputIssue[] {
  return found.slice(0, MAX_ISSUES).map(({ message, path = [] }) => ({
    message: String(message).slice(0, MAX_ERROR_CHARACTERS),
    path: Array.from(path.slice(0, MAX_ISSUES), (step) => {
      const key = typeof step === 'object' && step !== null ? step.key : step;
      return typeof key === 'number' ? key : String(key).slice(0, 100);
    }),
  }));
}

export const describeIssues = (issues: readonly InputIssue[]): string =>
  issues.map(({ message, path }) => (path.length === 0 ? message : `${path.join('.')}: ${message}`)).join('; ');
