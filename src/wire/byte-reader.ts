/** Reads little-endian fields that a peer has sent. Throws BAD_FRAME for an invalid value or a read past the end. */

import { ScriptoriumError } from '../base/errors.ts';
import { keepShape } from '../base/keep-shape.ts';

const TWO_32 = 2 ** 32;
const MAX_HIGH_WORD = 2 ** 21;
/**
 * Text up to this length is built by appending one character at a time, which is faster than `Buffer.toString`. Longer
 * text is not built that way, because V8 would store the result as a tree of strings, which is slow to use.
 */
const MAX_JOINED = 12;

/**
 * Buffer's method for decoding latin1, which works on any Uint8Array. Calling it directly avoids wrapping the bytes in a
 * Buffer, which would take longer than decoding a short text.
 */
const { latin1Slice } = Buffer.prototype as { latin1Slice(start: number, end: number): string };

/** The error BAD_FRAME, for bytes that do not follow their format. */
export const badFrame = (why: string): ScriptoriumError => new ScriptoriumError('BAD_FRAME', `bad frame: ${why}`);

/**
 * Reads a little-endian u32 without a bounds check. Use it in loops over many entries, where a ByteReader is too slow.
 */
export const u32At = (bytes: Uint8Array, offset: number): number =>
  (bytes[offset]! | (bytes[offset + 1]! << 8) | (bytes[offset + 2]! << 16) | (bytes[offset + 3]! << 24)) >>> 0;

/**
 * Caches the last id that `hex128` read. Most messages name the same leader, and comparing bytes is faster than
 * converting them to hex.
 */
const lastId = { bytes: Buffer.alloc(16), hex: '0'.repeat(32) };

/**
 * The number of slots in `recentTexts`. That cache holds recently read names, and a hash of a name's bytes selects its
 * slot. The same names recur constantly, and the cache returns the same string object each time. That makes later `Map`
 * lookups fast, because V8 need not hash or compare the string again.
 */
const RECENT_TEXTS = 4096;
const recentTexts = new Array<string>(RECENT_TEXTS).fill('');

/**
 * Reads little-endian fields, one after the other, from bytes that need not be trusted.
 * @throws BAD_FRAME for an invalid value, and for a read past the end.
 */
export class ByteReader {
  readonly #bytes: Uint8Array;
  readonly #end: number;
  #offset: number;

  /** Reads `bytes[start, end)`. The methods `raw` and `rest` return views, not copies. */
  constructor(bytes: Uint8Array, start = 0, end = bytes.length) {
    this.#bytes = bytes;
    this.#end = end;
    this.#offset = start;
  }

  /** True if all bytes were read. */
  get isAtEnd(): boolean {
    return this.#offset === this.#end;
  }

  /** Where the next field begins. */
  get offset(): number {
    return this.#offset;
  }

  /** An unsigned integer of one byte. */
  u8(): number {
    return this.#bytes[this.#advance(1)]!;
  }

  /** An unsigned integer of two bytes. */
  u16(): number {
    const offset = this.#advance(2);
    return this.#bytes[offset]! | (this.#bytes[offset + 1]! << 8);
  }

  /** An unsigned integer of four bytes. */
  u32(): number {
    return u32At(this.#bytes, this.#advance(4));
  }

  /** Reads an unsigned 64-bit integer. Throws BAD_FRAME if the value is 2^53 or more (N20). */
  u64(): number {
    const offset = this.#advance(8);
    const low = u32At(this.#bytes, offset);
    const high = u32At(this.#bytes, offset + 4);
    if (high === 0) return low; // A shortcut: V8 would allocate the sum below as a double, even for a small value.
    if (high >= MAX_HIGH_WORD) throw badFrame('an integer of 2^53 or more');
    return high * TWO_32 + low;
  }

  /** Reads one byte as a boolean. Throws BAD_FRAME for a byte other than 0 or 1. */
  flag(): boolean {
    const value = this.u8();
    if (value > 1) throw badFrame('a flag that is neither 0 nor 1');
    return value === 1;
  }

  /** An id of 16 bytes, as 32 hex digits. */
  hex128(): string {
    const offset = this.#advance(16);
    let same = 0;
    while (same < 16 && this.#bytes[offset + same] === lastId.bytes[same]) same += 1;
    if (same < 16) {
      lastId.bytes.set(this.#bytes.subarray(offset, offset + 16));
      lastId.hex = lastId.bytes.toString('hex');
    }
    return lastId.hex;
  }

  /** Reads a 16-bit length, then UTF-8 text. Control characters become spaces, to protect logs and terminals (N21). */
  prose(maxBytes: number): string {
    const length = this.u16();
    if (length > maxBytes) throw badFrame('a text that is too long');
    return this.#buffer(length)
      .toString('utf8')
      .replaceAll(/\p{Cc}/gu, ' ');
  }

  /** Reads an 8-bit length, then text. Throws BAD_FRAME if it does not match `pattern`, which must allow only ASCII. */
  ascii(pattern: RegExp): string {
    const length = this.u8();
    const text = length === 0 ? '' : textAt(this.#bytes, this.#advance(length), length);
    if (!pattern.test(text)) throw badFrame('a name with invalid characters or an invalid length');
    return text;
  }

  /** Reads a 32-bit length, then one character for each byte. */
  latin1(): string {
    const start = this.#advance(this.u32());
    return latin1Slice.call(this.#bytes, start, this.#offset);
  }

  /** The next `length` bytes. */
  raw(length: number): Uint8Array {
    return this.#buffer(length);
  }

  /** Skips `length` bytes, and returns the offset of the first of them. */
  skip(length: number): number {
    return this.#advance(length);
  }

  /** All bytes that are left. */
  rest(): Uint8Array {
    return this.raw(this.#end - this.#offset);
  }

  /** Throws BAD_FRAME if some bytes have not been read. */
  end(): void {
    if (this.#offset !== this.#end) throw badFrame('bytes left over');
  }

  #buffer(length: number): Buffer {
    return Buffer.from(this.#bytes.buffer, this.#bytes.byteOffset + this.#advance(length), length);
  }

  #advance(count: number): number {
    const offset = this.#offset;
    if (count > this.#end - offset) throw badFrame('it ends too early');
    this.#offset = offset + count;
    return offset;
  }
}

/** Decodes Latin-1 text, through the cache `recentTexts`. */
function textAt(bytes: Uint8Array, start: number, length: number): string {
  let hash = 0;
  for (let at = 0; at < length; at++) hash = (Math.imul(hash, 31) + bytes[start + at]!) | 0;
  const slot = (Math.imul(hash, 0x9e37_79b1) >>> 16) % RECENT_TEXTS;
  const recent = recentTexts[slot]!;
  let same = 0;
  if (recent.length === length) while (same < length && recent.charCodeAt(same) === bytes[start + same]) same++;
  if (same === length) return recent;
  let text = '';
  if (length > MAX_JOINED) text = Buffer.from(bytes.buffer, bytes.byteOffset + start, length).toString('latin1');
  else for (let at = 0; at < length; at++) text += String.fromCharCode(bytes[start + at]!);
  recentTexts[slot] = text;
  return text;
}
keepShape(new ByteReader(new Uint8Array(0)));
