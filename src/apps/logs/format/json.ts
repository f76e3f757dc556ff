/** The messages of a JSON stream. Their text is checked and cut, but never rewritten: parsing would round large numbers. */
import { isUtf8 } from 'node:buffer';

export const JSON_TYPE = 'application/json';

const [QUOTE, COMMA, BACKSLASH, SPACE] = [0x22, 0x2c, 0x5c, 0x20];
const [OPEN_ARRAY, CLOSE_ARRAY, OPEN_OBJECT, CLOSE_OBJECT] = [0x5b, 0x5d, 0x7b, 0x7d];

/** Whether `bytes` are one JSON value in UTF-8. */
export function isJson(bytes: Uint8Array): boolean {
  if (!isUtf8(bytes)) return false;
  try {
    JSON.parse(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('latin1'));
    return true;
  } catch {
    return false;
  }
}

/**
 * The elements of an array, or else the value itself, as views without the white space around them. Null if it is no JSON.
 * It stops soon after `limit` of them.
 */
export function splitMessages(body: Uint8Array, limit: number): Uint8Array[] | null {
  if (!isJson(body)) return null;
  const value = trimmed(body, 0, body.length);
  if (value[0] !== OPEN_ARRAY) return [value];
  const messages: Uint8Array[] = [];
  const end = value.length - 1;
  let [start, depth] = [1, 0];
  for (let at = start; at < end && messages.length < limit; at++) {
    const byte = value[at];
    if (byte === QUOTE) at = endOfString(value, at);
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

/** One array of all `messages`. */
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

/** Position of the quote that closes the one at `start`. */
function endOfString(json: Uint8Array, start: number): number {
  let at = start + 1;
  while (json[at] !== QUOTE) at += json[at] === BACKSLASH ? 2 : 1;
  return at;
}

/** Between the tokens of valid JSON, all bytes up to the space are white space. */
function trimmed(json: Uint8Array, start: number, end: number): Uint8Array {
  let [from, to] = [start, end];
  while (from < to && (json[from] as number) <= SPACE) from++;
  while (from < to && (json[to - 1] as number) <= SPACE) to--;
  return json.subarray(from, to);
}
