/**
 * Converts between text and bytes for the value encoding of typed machines. Most texts are short and ASCII, and for
 * those a JavaScript loop is faster than a call into Node.js.
 */

export const SHORT_TEXT = 64;
/** Up to this many bytes, a loop copies faster than `Uint8Array.set`. */
const FEW_BYTES = 16;

/**
 * `CODES[n]` is a reusable array for the character codes of a text of length n. Passing it to `fromCharCode` creates
 * one string, whereas building the text with `+=` would create a string for each character.
 */
const CODES = Array.from({ length: SHORT_TEXT + 1 }, (_, length) => Array.from({ length }, () => 0));

/** Decodes short ASCII text. Returns undefined if `length` exceeds `SHORT_TEXT`, or if any byte is not ASCII. */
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

export const latin1Of = (bytes: Uint8Array): string =>
  shortAsciiAt(bytes, 0, bytes.length) ?? Buffer.from(bytes).toString('latin1');

export function utf8Length(text: string): number {
  if (text.length > SHORT_TEXT) return Buffer.byteLength(text);
  for (let at = 0; at < text.length; at++) if (text.charCodeAt(at) > 127) return Buffer.byteLength(text);
  return text.length;
}

/** Writes `text` into `target` at `start`, and returns the offset after it. The caller must make sure that it fits. */
export function writeUtf8(text: string, target: Buffer, start: number): number {
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at);
    if (code > 127) return start + target.write(text, start);
    target[start + at] = code;
  }
  return start + text.length;
}

/**
 * Copies `bytes` into `target` at `start`, and returns the offset after them. The caller must make sure that they fit.
 */
export function copyBytes(bytes: Uint8Array, target: Uint8Array, start: number): number {
  if (bytes.length > FEW_BYTES) target.set(bytes, start);
  else for (let at = 0; at < bytes.length; at++) target[start + at] = bytes[at]!;
  return start + bytes.length;
}

export function isAsciiAt(text: string, bytes: Uint8Array, start: number): boolean {
  for (let at = 0; at < text.length; at++) if (text.charCodeAt(at) !== bytes[start + at]) return false;
  return true;
}

const recentNames = Array.from({ length: 1024 }, () => '');

/**
 * Like `shortAsciiAt`, but with a cache, for the names of properties. The same names recur, and reusing their strings
 * saves V8 from interning a new string each time.
 */
export function nameAt(bytes: Uint8Array, start: number, length: number): string | undefined {
  let hash = 0;
  for (let at = 0; at < length; at++) hash = (Math.imul(hash, 31) + bytes[start + at]!) | 0;
  const slot = hash & (recentNames.length - 1);
  const recent = recentNames[slot]!;
  if (recent.length === length && isAsciiAt(recent, bytes, start)) return recent;
  const name = shortAsciiAt(bytes, start, length);
  if (name !== undefined) recentNames[slot] = name;
  return name;
}

const POOL_BYTES = 16 * 1024;
let pool = new ArrayBuffer(POOL_BYTES);
let poolUsed = 0;

/**
 * Copies the first `length` bytes. Small copies share a pooled `ArrayBuffer`, because allocating a buffer costs more
 * than the copying. A copy keeps the whole pooled buffer alive, so do not keep it for long.
 */
export function pooledCopy(bytes: Uint8Array, length: number): Uint8Array {
  if (length > POOL_BYTES / 8) return new Uint8Array(bytes.subarray(0, length));
  if (poolUsed + length > POOL_BYTES) {
    pool = new ArrayBuffer(POOL_BYTES);
    poolUsed = 0;
  }
  const copy = new Uint8Array(pool, poolUsed, length);
  poolUsed += length;
  if (length > SHORT_TEXT) copy.set(bytes.subarray(0, length));
  else for (let at = 0; at < length; at++) copy[at] = bytes[at]!;
  return copy;
}
