/**
 * The encoder of the value format (docs/internals/value-format.md), in which a typed state machine's inputs, results
 * and snapshots are written. Every value has exactly one encoding, on every host and version of Node.js.
 */
import {
  FORMAT_VERSION,
  hasLoneSurrogate,
  isCount,
  MAX_VALUE_BYTES,
  MAX_VALUE_OBJECTS,
  TAG,
  UnstorableValue,
} from './format.ts';
import { isPrimitive, kindOf, MAX_DEPTH, type Primitive, tooDeep } from './kinds.ts';
import { Container, Leaf } from './nodes.ts';
import { pooledCopy, SHORT_TEXT } from './text.ts';
import { checkedSize, unwrap, visitContainer } from './walk.ts';

const NAN = Buffer.from('000000000000f87f', 'hex');

/** Writes tags, numbers, strings and bytes in the value format into a buffer that grows as needed. */
export class ValueWriter {
  length = 0;
  #bytes = Buffer.allocUnsafeSlow(4096);
  readonly #maxBytes: number;

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  /** Returns a copy of what was written, and empties the writer. */
  take(): Uint8Array {
    const taken = pooledCopy(this.#bytes, this.length);
    this.length = 0;
    return taken;
  }

  byte(byte: number): void {
    const at = this.#reserve(1);
    this.#bytes[at] = byte;
  }

  head(tag: number, count: number): void {
    this.byte(tag);
    this.count(count);
  }

  /** Writes an unsigned LEB128. */
  count(count: number): void {
    let rest = count;
    for (; rest > 127; rest >>>= 7) this.byte((rest & 127) | 128);
    this.byte(rest);
  }

  primitive(value: Primitive): void {
    if (typeof value === 'string') this.#text(value);
    else if (typeof value === 'number') {
      if (isCount(value)) this.head(TAG.count, value);
      else this.#float(TAG.float, value);
    } else if (typeof value === 'bigint') {
      const digits = value === 0n ? '' : (value < 0n ? -value : value).toString(16);
      this.#sized(value < 0n ? TAG.negativeBigint : TAG.bigint, digits.length % 2 ? `0${digits}` : digits, 'hex');
    } else if (typeof value === 'boolean') this.byte(value ? TAG.true : TAG.false);
    else this.byte(value === null ? TAG.null : TAG.undefined);
  }

  leaf(value: Date | Uint8Array): void {
    if (value instanceof Uint8Array) {
      this.head(Buffer.isBuffer(value) ? TAG.buffer : TAG.bytes, value.length);
      const at = this.#reserve(value.length);
      this.#bytes.set(value, at);
    } else this.#float(TAG.date, value.getTime());
  }

  #float(tag: number, value: number): void {
    this.byte(tag);
    const at = this.#reserve(8);
    // Always write the same bits for NaN, because processors differ in the NaN that they compute.
    if (Number.isNaN(value)) this.#bytes.set(NAN, at);
    else this.#bytes.writeDoubleLE(value, at);
  }

  #text(text: string): void {
    // Fast path for short ASCII text. Its output is discarded if the text contains a non-ASCII character.
    if (text.length <= SHORT_TEXT) {
      const start = this.#reserve(2 + text.length);
      const bytes = this.#bytes;
      let at = 0;
      for (; at < text.length && text.charCodeAt(at) < 128; at++) bytes[start + 2 + at] = text.charCodeAt(at);
      bytes[start] = TAG.utf8;
      bytes[start + 1] = text.length;
      if (at === text.length) return;
      this.length = start;
    }
    if (hasLoneSurrogate(text)) this.#sized(TAG.utf16, text, 'utf16le');
    else this.#sized(TAG.utf8, text, 'utf8');
  }

  #sized(tag: number, text: string, encoding: BufferEncoding): void {
    const length = Buffer.byteLength(text, encoding);
    this.head(tag, length);
    const at = this.#reserve(length);
    this.#bytes.write(text, at, length, encoding);
  }

  /** Reserves `count` more bytes, and returns their offset. It may replace `#bytes`, so read that field afterwards. */
  #reserve(count: number): number {
    const at = this.length;
    const end = at + count;
    if (end > this.#bytes.length) {
      if (end > this.#maxBytes) throw new UnstorableValue(`takes the value beyond ${this.#maxBytes} bytes: send less`);
      const larger = Buffer.allocUnsafeSlow(Math.min(2 * end, this.#maxBytes));
      this.#bytes.copy(larger, 0, 0, at);
      this.#bytes = larger;
    }
    this.length = end;
    return at;
  }
}

class Encoder extends ValueWriter {
  objects = 0;

  value(value: unknown, depth: number): void {
    if (isPrimitive(value)) this.primitive(value);
    else this.#object(value, depth);
  }

  #object(value: unknown, depth: number): void {
    if (++this.objects > MAX_VALUE_OBJECTS) {
      throw new UnstorableValue(`takes the value beyond ${MAX_VALUE_OBJECTS} objects: send less`);
    }
    const object = value instanceof Leaf ? (value.lent ?? value.value) : unwrap(value as object);
    const kind = object instanceof Container ? object.kind : kindOf(object);
    if (kind === 'date' || kind === 'bytes') {
      this.leaf(object as Date | Uint8Array);
      return;
    }
    if (depth >= MAX_DEPTH) throw tooDeep();
    this.head(TAG[kind], checkedSize(object, kind));
    visitContainer(object, kind, (key, child) => {
      if (kind !== 'array') this.primitive(key);
      if (kind !== 'set') this.value(child, depth + 1);
    });
  }
}

/** The encoder to reuse. Undefined while it is in use. An encoder is not kept after a large value, to save memory. */
let idleEncoder: Encoder | undefined;

/**
 * Encodes `value`, which may be or contain drafts of the running command. Throws `UnstorableValue` if the value is not
 * plain data or is too large. The error's message gives the path to the offending part, starting with `name`.
 */
export function encodeValue(value: unknown, name = 'value'): Uint8Array {
  const encoder = idleEncoder ?? new Encoder(MAX_VALUE_BYTES);
  idleEncoder = undefined;
  try {
    encoder.objects = 0;
    encoder.byte(FORMAT_VERSION);
    encoder.value(value, 0);
  } catch (error) {
    throw UnstorableValue.under(name, error);
  }
  // Keep the encoder for reuse only after `take` has emptied it. In a deeply recursive command, `take` can overflow the
  // stack. The encoder then still holds bytes, which would end up in the next value.
  const bytes = encoder.take();
  if (bytes.length <= 65_536) idleEncoder = encoder;
  return bytes;
}
