/** Converts between text and bytes. Most texts are short and ASCII, and for those a loop is faster than a call into Node.js. */

export const SHORT_TEXT = 64;

/** An array for each length. One call of `fromCharCode` makes a flat string, where `+=` makes a string for each character. */
const CODES = Array.from({ length: SHORT_TEXT + 1 }, (_, length) => Array.from({ length }, () => 0));

/** Undefined unless the bytes are few, and all ASCII. */
export function shortAsciiAt(bytes: Uint8Array, start: number, length: number): string | undefined {
  if (length > SHORT_TEXT) return undefined;
  const codes = CODES[length]!;
  for (let at = 0; at < length; at++) {
    const code = bytes[start + at]!;
    if (code > 127) return undefined;
    codes[at] = code;
  }
  return String.fromCharCode.apply(null, codes);
}

export const utf8At = (bytes: Uint8Array, start: number, length: number): string =>
  shortAsciiAt(bytes, start, length) ?? Buffer.from(bytes.buffer, bytes.byteOffset + start, length).toString();

export function utf8Length(text: string): number {
  if (text.length > SHORT_TEXT) return Buffer.byteLength(text);
  for (let at = 0; at < text.length; at++) if (text.charCodeAt(at) > 127) return Buffer.byteLength(text);
  return text.length;
}
