/**
 * What a state machine threw, as its caller gets it: the text in UTF-8, and if the error has a `code`, the byte 0xff and
 * that code in JSON. It must be the same on every worker, so it never has a stack or a path.
 */
import { ScriptoriumError } from '../base/errors.ts';

export type ThrownCode = string | number;

/** UTF-8 never has this byte, so no text can pass for a code. */
const SEPARATOR = 0xff;
const MAX_CODE_CHARACTERS = 128;
/** JSON may need six bytes for a character. */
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

/** Returns undefined if the text is no code in JSON. */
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

/** The machine's code goes into `cause`: callers, and the client itself, act on `code`, which a machine must not choose. */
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
