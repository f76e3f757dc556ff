/**
 * Writes the little-endian fields of the binary formats. A number that does not fit its field is a bug in the caller,
 * and causes a RangeError.
 */

import { crc32c } from '../base/addon/portable.ts';
import { copyInto } from '../base/bytes.ts';
import { keepShape } from '../base/keep-shape.ts';

const TWO_32 = 2 ** 32;
/** Up to this length, a loop writes a text faster than `Buffer.write`. */
const MAX_LOOPED_CHARACTERS = 32;

/** Writes a little-endian u32 at `offset`. The caller must ensure that `bytes` has room for it. */
export function putU32(bytes: Uint8Array, offset: number, value: number): void {
  bytes[offset] = value;
  bytes[offset + 1] = value >>> 8;
  bytes[offset + 2] = value >>> 16;
  bytes[offset + 3] = value >>> 24;
}

/**
 * Writes a little-endian u64 at `offset`. The caller must ensure that `bytes` has room for it.
 * @throws RangeError unless `value` is an integer from 0 to 2^53 - 1.
 */
export function putU64(bytes: Uint8Array, offset: number, value: number): void {
  putU32(bytes, offset, within(value, Number.MAX_SAFE_INTEGER) >>> 0);
  putU32(bytes, offset + 4, value < TWO_32 ? 0 : Math.floor(value / TWO_32));
}

/**
 * The last id that `hex128` wrote, as text and as bytes. Most messages carry the same id, that of the leader, so this
 * cache saves converting it each time.
 */
const lastId = { bytes: Buffer.alloc(16), hex: '0'.repeat(32) };

/**
 * Writes the fields that a `ByteReader` reads, into a buffer that grows as needed.
 * @throws RangeError for a value that does not fit its field.
 */
export class ByteWriter {
  #bytes: Buffer;
  #length = 0;

  /** `memory` is the initial buffer, or the size of the initial buffer to allocate. */
  constructor(memory: number | Buffer) {
    this.#bytes = typeof memory === 'number' ? Buffer.allocUnsafe(memory) : memory;
  }

  /** How many bytes were written. */
  get length(): number {
    return this.#length;
  }

  /** An unsigned integer in one byte. */
  u8(value: number): void {
    const offset = this.#advance(1);
    this.#bytes[offset] = within(value, 0xff);
  }

  /** An unsigned integer in two bytes. */
  u16(value: number): void {
    const offset = this.#advance(2);
    this.#bytes[offset] = within(value, 0xffff);
    this.#bytes[offset + 1] = value >>> 8;
  }

  /** An unsigned integer in four bytes. */
  u32(value: number): void {
    const offset = this.#advance(4);
    putU32(this.#bytes, offset, within(value, 0xffff_ffff));
  }

  /** An unsigned integer below 2^53 in eight bytes. */
  u64(value: number): void {
    const offset = this.#advance(8);
    putU64(this.#bytes, offset, value);
  }

  /** An id of 32 hex digits in 16 bytes. */
  hex128(value: string): void {
    if (value !== lastId.hex) {
      const bytes = Buffer.alloc(16);
      if (value.length !== 32 || bytes.write(value, 'hex') !== 16) throw new RangeError('an id must be 32 hex digits');
      lastId.bytes = bytes;
      lastId.hex = value;
    }
    this.raw(lastId.bytes);
  }

  /** Writes a 16-bit length, then UTF-8 text. Cuts off text beyond `maxBytes`, so use this only for error messages. */
  prose(value: string, maxBytes: number): void {
    const encoded = Buffer.from(value, 'utf8');
    let end = Math.min(encoded.length, maxBytes);
    while (end > 0 && end < encoded.length && (encoded[end]! & 0xc0) === 0x80) end -= 1;
    this.u16(end);
    this.raw(encoded.subarray(0, end));
  }

  /** Writes an 8-bit length, then up to 255 ASCII characters. */
  ascii(value: string): void {
    this.u8(value.length);
    const offset = this.#advance(value.length);
    // For short texts such as names, a loop is several times faster than calling `Buffer.write`.
    for (let at = 0; at < value.length; at++) this.#bytes[offset + at] = value.charCodeAt(at);
  }

  /** Writes a 32-bit length, then one byte for each character. No character may be above U+00FF. */
  latin1(value: string): void {
    this.u32(value.length);
    const offset = this.#advance(value.length);
    if (value.length > MAX_LOOPED_CHARACTERS) this.#bytes.write(value, offset, 'latin1');
    else for (let at = 0; at < value.length; at++) this.#bytes[offset + at] = value.charCodeAt(at);
  }

  /** Writes the bytes without a length before them. */
  raw(bytes: Uint8Array): void {
    const offset = this.#advance(bytes.length);
    copyInto(this.#bytes, offset, bytes);
  }

  /** Overwrites four bytes, for a length that was not known when they were written. */
  patchU32(offset: number, value: number): void {
    putU32(this.#bytes, offset, within(value, 0xffff_ffff));
  }

  /** Forgets all but the first `length` bytes. Later writes overwrite the forgotten bytes, also in views of them. */
  truncate(length: number): void {
    this.#length = within(length, this.#length);
  }

  /** The CRC32C of what was written from `start` on. */
  checksum(start: number): number {
    return crc32c(this.#bytes, start, this.#length);
  }

  /** A view of what was written, not a copy. */
  written(): Uint8Array {
    return this.#bytes.subarray(0, this.#length);
  }

  /**
   * Reserves `count` bytes and returns their offset. This may replace `#bytes`, so use `#bytes` only after the call.
   */
  #advance(count: number): number {
    const offset = this.#length;
    const needed = offset + count;
    if (needed > this.#bytes.length) this.#grow(needed);
    this.#length = needed;
    return offset;
  }

  #grow(needed: number): void {
    const grown = Buffer.allocUnsafe(Math.max(needed, this.#bytes.length * 2));
    grown.set(this.#bytes.subarray(0, this.#length));
    this.#bytes = grown;
  }
}

function within(value: number, max: number): number {
  if (!Number.isInteger(value) || value < 0 || value > max) throw new RangeError(`${value} is not in 0..${max}`);
  return value;
}

keepShape(new ByteWriter(0));
