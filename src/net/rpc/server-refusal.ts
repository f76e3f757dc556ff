/**
 * Tells a server that refuses a caller from a server that cannot be reached. This is apart from connection.ts, because
 * `scriptorium/machine` needs it, and must not load the native addon that connections use.
 */
import { type ErrorCode, isScriptoriumError, type ScriptoriumError } from '../../base/errors.ts';

const REFUSALS: readonly ErrorCode[] = ['FORBIDDEN', 'BAD_CERTIFICATE', 'WRONG_CLUSTER', 'WRONG_PROTOCOL'];

/** Whether `error` means that a server is running but refuses this caller. Retrying will not help then. */
export const isRefusal = (error: unknown): error is ScriptoriumError =>
  isScriptoriumError(error) && REFUSALS.includes(error.code);
