/** Converts the plain errors of the native addon to ScriptoriumError. */
import { ERRORS, type ErrorCode, ScriptoriumError } from '../base/errors.ts';

/** Converts an error to a ScriptoriumError if errors.ts lists its `code`. Other errors are bugs and stay unchanged. */
export function toScriptoriumError(error: unknown): unknown {
  if (!(error instanceof Error) || error instanceof ScriptoriumError) return error;
  const { code } = error as { code?: unknown };
  if (typeof code !== 'string' || !Object.hasOwn(ERRORS, code)) return error;
  return new ScriptoriumError(code as ErrorCode, error.message, { cause: error });
}

export function translateErrors<T>(call: () => T): T {
  try {
    return call();
  } catch (error) {
    throw toScriptoriumError(error);
  }
}

export async function translateErrorsAsync<T>(call: () => Promise<T>): Promise<T> {
  try {
    return await call();
  } catch (error) {
    throw toScriptoriumError(error);
  }
}
