/**
 * Encodes the errors that an embedded node sends between threads. Structured cloning alone would lose `code`, `outcome`
 * and other fields.
 */
import { inspect, types } from 'node:util';
import { type ErrorCode, ScriptoriumError } from '../../base/errors.ts';

export interface EncodedError {
  readonly name: string;
  readonly message: string;
  readonly stack: string | undefined;
  readonly fields: Record<string, unknown>;
  readonly cause: EncodedError | undefined;
}

/** The chain of causes is cut at this length, because it may be circular. */
const MAX_CAUSES = 4;

export function encodeError(thrown: unknown, causes = MAX_CAUSES): EncodedError {
  const error = thrown instanceof Error || types.isNativeError(thrown) ? thrown : new Error(inspect(thrown));
  const { name, message, stack, cause, ...fields } = error;
  const hasCause = cause !== undefined && causes > 0;
  return {
    name,
    message,
    stack,
    fields: cloneable(fields),
    cause: hasCause ? encodeError(cause, causes - 1) : undefined,
  };
}

export function decodeError({ name, message, stack, fields, cause }: EncodedError): Error {
  const options = cause && { cause: decodeError(cause) };
  const { code } = fields;
  const error =
    name === 'ScriptoriumError'
      ? new ScriptoriumError(code as ErrorCode, message, options)
      : new Error(message, options);
  return Object.assign(error, fields, { name, stack });
}

/** Replaces each field that cannot be cloned with a description. */
export const cloneable = (fields: object): Record<string, unknown> =>
  Object.fromEntries(Object.entries(fields).map(([name, value]) => [name, cloneOf(value)]));

function cloneOf(value: unknown): unknown {
  if (['string', 'number', 'boolean'].includes(typeof value)) return value;
  try {
    return structuredClone(value);
  } catch {
    return inspect(value);
  }
}
