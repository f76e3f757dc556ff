/**
 * Validates, splits and joins the messages of a JSON stream. Such a stream is a named log whose records, the messages,
 * are JSON values. All functions work on the raw bytes, because parsing a value and serializing it again would round
 * large numbers.
 *
 * Each `after…` function returns the position after the token that begins at `start`, or INVALID if it is malformed.
 */
import { isUtf8 } from 'node:buffer';

export const JSON_TYPE = 'application/json';

const QUOTE = 0x22;
const COMMA = 0x2c;
const BACKSLASH = 0x5c;
const SPACE = 0x20;
const OPEN_ARRAY = 0x5b;
const CLOSE_ARRAY = 0x5d;
const OPEN_OBJECT = 0x7b;
const CLOSE_OBJECT = 0x7d;
const COLON = 0x3a;
const MINUS = 0x2d;
const PLUS = 0x2b;
const POINT = 0x2e;
const ZERO = 0x30;
const WORDS = ['true', 'false', 'null'].map((word) => Buffer.from(word));
const ESCAPED = new Set(Buffer.from('"\\/bfnrt'));
const HEX_DIGITS = new Set(Buffer.from('0123456789abcdefABCDEF'));
/**
 * A position beyond the end of any text. An `after…` function that is given this position returns a position beyond
 * the end too, so callers need not check the result of each step.
 */
const INVALID = 2 ** 29;
/** The initial stack of `isJson`, shared by all calls. Only JSON with more than 256 levels needs an allocation. */
const SHALLOW = new Uint8Array(256);

/**
 * Returns whether `json` is exactly one JSON value in UTF-8. The leader runs this check on untrusted input, so it
 * avoids `JSON.parse`, which can take seconds and use fifty times the text's size in memory.
 */
export function isJson(json: Uint8Array): boolean {
  // A stack with the closing byte of each array or object that is open at the current position.
  let closers = SHALLOW;
  let depth = 0;
  for (let at = afterSpace(json, 0); at < json.length; at = afterSpace(json, at)) {
    if (depth > 0 && closers[depth - 1] === CLOSE_OBJECT) at = afterKey(json, at);
    if (json[at] === OPEN_ARRAY || json[at] === OPEN_OBJECT) {
      if (depth === closers.length) closers = Buffer.concat([closers], 4 * depth);
      closers[depth++] = json[at] === OPEN_ARRAY ? CLOSE_ARRAY : CLOSE_OBJECT;
      at = afterSpace(json, at + 1);
      if (json[at] !== closers[depth - 1]) continue;
    } else at = afterSpace(json, afterScalar(json, at));
    for (; depth > 0 && json[at] === closers[depth - 1]; depth--) at = afterSpace(json, at + 1);
    if (depth === 0) return at === json.length && isUtf8(json);
    if (json[at++] !== COMMA) break;
  }
  return false;
}

function afterSpace(json: Uint8Array, start: number): number {
  let at = start;
  while (at < json.length && (json[at] === SPACE || json[at] === 0x0a || json[at] === 0x0d || json[at] === 0x09)) at++;
  return at;
}

function afterKey(json: Uint8Array, start: number): number {
  const at = json[start] === QUOTE ? afterSpace(json, afterString(json, start)) : INVALID;
  return json[at] === COLON ? afterSpace(json, at + 1) : INVALID;
}

function afterScalar(json: Uint8Array, start: number): number {
  if (json[start] === QUOTE) return afterString(json, start);
  if (json[start]! < COLON) return afterNumber(json, start);
  for (const word of WORDS) {
    let length = 0;
    while (length < word.length && json[start + length] === word[length]) length++;
    if (length === word.length) return start + length;
  }
  return INVALID;
}

function afterString(json: Uint8Array, start: number): number {
  for (let at = start + 1; at < json.length && json[at]! >= SPACE; at++) {
    if (json[at] === QUOTE) return at + 1;
    if (json[at] !== BACKSLASH || ESCAPED.has(json[++at]!)) continue;
    if (json[at] !== 0x75) break;
    for (let left = 4; left > 0; left--) if (!HEX_DIGITS.has(json[++at]!)) return INVALID;
  }
  return INVALID;
}

function afterNumber(json: Uint8Array, start: number): number {
  let at = json[start] === MINUS ? start + 1 : start;
  at = json[at] === ZERO ? at + 1 : afterDigits(json, at);
  if (json[at] === POINT) at = afterDigits(json, at + 1);
  if (json[at] !== 0x65 && json[at] !== 0x45) return at;
  return afterDigits(json, json[at + 1] === PLUS || json[at + 1] === MINUS ? at + 2 : at + 1);
}

function afterDigits(json: Uint8Array, start: number): number {
  let at = start;
  while (at < json.length && json[at]! >= ZERO && json[at]! <= ZERO + 9) at++;
  return at > start ? at : INVALID;
}

/**
 * Splits `body` into messages: each element of a JSON array is one message, and any other JSON value is one message as
 * a whole. The messages are views of `body`, without surrounding white space. Returns null if `body` is not JSON.
 *
 * If the array has more than `limit` elements, the result has `limit + 1` items, and the last item is the unsplit rest
 * of the array. The caller must treat such a result as "too many messages".
 */
export function splitMessages(body: Uint8Array, limit: number): Uint8Array[] | null {
  if (!isJson(body)) return null;
  const value = trimmed(body, 0, body.length);
  if (value[0] !== OPEN_ARRAY) return [value];
  const messages: Uint8Array[] = [];
  const end = value.length - 1;
  let start = 1;
  let depth = 0;
  for (let at = start; at < end && messages.length < limit; at++) {
    const byte = value[at];
    if (byte === QUOTE) at = afterString(value, at) - 1;
    else if (byte === OPEN_ARRAY || byte === OPEN_OBJECT) depth++;
    else if (byte === CLOSE_ARRAY || byte === CLOSE_OBJECT) depth--;
    else if (byte === COMMA && depth === 0) {
      messages.push(trimmed(value, start, at));
      start = at + 1;
    }
  }
  const last = trimmed(value, start, end);
  if (last.length > 0) messages.push(last);
  return messages;
}

/** Returns the JSON array whose elements are `messages`. */
export function joinMessages(messages: readonly Uint8Array[]): Buffer {
  const length = messages.reduce((sum, message) => sum + message.length + 1, messages.length === 0 ? 2 : 1);
  const array = Buffer.allocUnsafe(length);
  let at = 0;
  for (const message of messages) {
    array[at] = COMMA;
    array.set(message, at + 1);
    at += message.length + 1;
  }
  array[0] = OPEN_ARRAY;
  array[length - 1] = CLOSE_ARRAY;
  return array;
}

/**
 * Returns the bytes from `start` to `end` without surrounding white space. `json` must be valid JSON, in which any byte
 * up to 0x20 outside a string is white space.
 */
function trimmed(json: Uint8Array, start: number, end: number): Uint8Array {
  let from = start;
  let to = end;
  while (from < to && (json[from] as number) <= SPACE) from++;
  while (from < to && (json[to - 1] as number) <= SPACE) to--;
  return json.subarray(from, to);
}
