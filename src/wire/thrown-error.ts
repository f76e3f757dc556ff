/**
 * The format in which an error thrown by a state machine reaches the caller. It is the error's text in UTF-8. If the
 * error has a `code`, the text is followed by the byte 0xff and the code as JSON. The bytes must be the same on every
 * worker, so they never include a stack trace or a file path.
 */
import { ScriptoriumError } from '../base/errors.ts';

export type ThrownCode = string | number;

/** This byte never occurs in UTF-8, so no part of the text can be mistaken for a code. */
const SEPARATOR = 0xff;
const MAX_CODE_CHARACTERS = 128;
/** The longest code as JSON. A character may need six bytes (`\u0000`), and the quotes need two. */
export const MAX_CODE_BYTES = 6 * MAX_CODE_CHARACTERS + 2;

const isCode = (value: unknown): value is ThrownCode =>
  typeof value === 'string' ? value.length <= MAX_CODE_CHARACTERS : Number.isFinite(value);

/** The `code` of any thrown value, if it is a number or a short string. */
export function codeOfThrown(thrown: unknown): ThrownCode | undefined {
  try {
    const { code } = Object(thrown);
    return isCode(code) ? code : undefined;
  } catch {
    return undefined;
  }
}

/** Parses an error code from JSON. Returns undefined unless it is a number or a short string. */
export function parseCode(json: string): ThrownCode | undefined {
  try {
    return json.length > MAX_CODE_BYTES ? undefined : codeOfThrown({ code: JSON.parse(json) });
  } catch {
    return undefined;
  }
}

export const encodeThrown = (text: string, code: ThrownCode | undefined): Uint8Array =>
  code === undefined
    ? Buffer.from(text)
    : Buffer.concat([Buffer.from(text), Uint8Array.of(SEPARATOR), Buffer.from(JSON.stringify(code))]);

/**
 * Returns the `cause` for a COMMAND_FAILED error, or undefined if the state machine's error had no `code`.
 *
 * The application's `code` goes into the cause, and not into the outer error. The client library acts on the outer
 * error's `code`, for example by retrying, and must not mistake an application's `code` for one of its own.
 */
export const causeOf = (text: string, code: ThrownCode | undefined): Error | undefined =>
  code === undefined ? undefined : Object.assign(new Error(text), { code });

export function decodeThrown({ buffer, byteOffset, byteLength }: Uint8Array): ScriptoriumError {
  const bytes = Buffer.from(buffer, byteOffset, byteLength);
  const end = bytes.indexOf(SEPARATOR);
  if (end < 0) return new ScriptoriumError('COMMAND_FAILED', bytes.toString());
  const text = bytes.toString('utf8', 0, end);
  return new ScriptoriumError('COMMAND_FAILED', text, {
    cause: causeOf(text, parseCode(bytes.toString('utf8', end + 1))),
  });
}
