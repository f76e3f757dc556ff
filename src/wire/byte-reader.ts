/** Reads little-endian fields that a peer has sent. Throws BAD_FRAME for an invalid value and a read past the end. */
import { ScriptoriumError } from '../errors.ts';

const TWO_32 = 2 ** 32;
const MAX_HIGH_WORD = 2 ** 21;

export const badFrame = (why: string): ScriptoriumError => new ScriptoriumError('BAD_FRAME', `bad frame: ${why}`);

/** Reads a little-endian u32 that lies within `bytes`. For loops over many entries, where a ByteReader costs too much. */
export const u32At = (bytes: Uint8Array, offset: number): number =>
  (bytes[offset]! | (bytes[offset + 1]! << 8) | (bytes[offset + 2]! << 16) | (bytes[offset + 3]! << 24)) >>> 0;

export class ByteReader {
  readonly #bytes: Buffer;
  readonly #view: DataView;
  #offset: number;

  /** The first read starts at offset `start` of `bytes`. The methods `raw` and `rest` return views, not copies. */
  constructor(bytes: Uint8Array, start = 0) {
    this.#bytes = Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    this.#offset = start;
  }

  get isAtEnd(): boolean {
    return this.#offset === this.#bytes.length;
  }

  get offset(): number {
    return this.#offset;
  }

  u8(): number {
    return this.#view.getUint8(this.#advance(1));
  }

  u16(): number {
    return this.#view.getUint16(this.#advance(2), true);
  }

  u32(): number {
    return this.#view.getUint32(this.#advance(4), true);
  }

  /** Reads an unsigned 64-bit integer. Throws BAD_FRAME if the value is 2^53 or more (N20). */
  u64(): number {
    const offset = this.#advance(8);
    const high = this.#view.getUint32(offset + 4, true);
    if (high >= MAX_HIGH_WORD) throw badFrame('an integer of 2^53 or more');
    return high * TWO_32 + this.#view.getUint32(offset, true);
  }

  /** Reads one byte as a boolean. Throws BAD_FRAME for a byte other than 0 or 1. */
  flag(): boolean {
    const value = this.u8();
    if (value > 1) throw badFrame('a flag that is neither 0 nor 1');
    return value === 1;
  }

  hex128(): string {
    const offset = this.#advance(16);
    return this.#bytes.toString('hex', offset, offset + 16);
  }

  /** Reads a 16-bit length, then UTF-8 text. Control characters become spaces, to protect logs and terminals (N21). */
  prose(maxBytes: number): string {
    const length = this.u16();
    if (length > maxBytes) throw badFrame('a text beyond its limit');
    const offset = this.#advance(length);
    return this.#bytes.toString('utf8', offset, offset + length).replaceAll(/\p{Cc}/gu, ' ');
  }

  /** Reads an 8-bit length, then text. Throws BAD_FRAME if it does not match `pattern`, which must allow only ASCII. */
  ascii(pattern: RegExp): string {
    const length = this.u8();
    const offset = this.#advance(length);
    const text = this.#bytes.toString('latin1', offset, offset + length);
    if (!pattern.test(text)) throw badFrame('a name with characters or a length that is not allowed');
    return text;
  }

  raw(length: number): Uint8Array {
    const offset = this.#advance(length);
    return this.#bytes.subarray(offset, offset + length);
  }

  rest(): Uint8Array {
    return this.raw(this.#bytes.length - this.#offset);
  }

  /** Throws BAD_FRAME if some bytes have not been read. */
  end(): void {
    if (this.#offset !== this.#bytes.length) throw badFrame('bytes left over');
  }

  #advance(count: number): number {
    const offset = this.#offset;
    if (count > this.#bytes.length - offset) throw badFrame('it ends too early');
    this.#offset = offset + count;
    return offset;
  }
}
