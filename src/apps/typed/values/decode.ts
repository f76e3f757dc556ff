/**
 * The decoder of the value format (docs/internals/value-format.md), in which a typed state machine's inputs, results
 * and snapshots are written. The bytes may come from any client, so the decoder checks all limits. It accepts only the
 * one encoding that encode.ts would write for a value.
 */
import { isUtf8 } from 'node:buffer';
import { keepShape } from '../../../base/keep-shape.ts';
import { emptyNode } from './build.ts';
import {
  FORMAT_VERSION,
  hasLoneSurrogate,
  isCount,
  MAX_VALUE_BYTES,
  MAX_VALUE_OBJECTS,
  MalformedValue,
  TAG,
} from './format.ts';
import type { AsciiText } from './hash.ts';
import {
  CONTAINER_KINDS,
  type ContainerKind,
  hasProperties,
  isIndex,
  MAX_DEPTH,
  MAX_ENTRIES,
  type Primitive,
} from './kinds.ts';
import { Leaf, type Settled } from './nodes.ts';
import { nameAt, SHORT_TEXT, shortAsciiAt } from './text.ts';

export const malformed = (what: string) => new MalformedValue(`the bytes are not an encoded value: ${what}`);
const FLOAT = new DataView(new ArrayBuffer(8));
const MAX_INDEX = 2 ** 32 - 2;

/** Reads values from bytes, or from the pieces of a snapshot. Nothing that it returns shares memory with the input. */
export class ValueReader {
  #bytes: Uint8Array;
  #at = 0;
  #objectsLeft: number;
  readonly #more: Iterator<Uint8Array> | undefined;

  /**
   * @param maxObjects The most containers, Dates and byte arrays that `value()` may create in total.
   * @param more Yields the pieces of a snapshot that follow `bytes`. The reader moves on to the next piece only when it
   *   expects a tag, the byte that begins a value and gives its type. So each piece must begin with a tag.
   */
  constructor(bytes: Uint8Array, maxObjects: number, more?: Iterator<Uint8Array>) {
    this.#bytes = bytes;
    this.#objectsLeft = maxObjects;
    this.#more = more;
  }

  version(expected = FORMAT_VERSION): void {
    const version = this.tag();
    if (version !== expected) throw malformed(`format ${version}, where this release reads ${expected}`);
  }

  end(): void {
    if (this.#hasMore()) throw malformed('bytes follow its end');
  }

  value(depth = 0): unknown {
    const tag = this.tag();
    if (tag < TAG.date || tag > TAG.buffer) return this.primitive(tag);
    if (--this.#objectsLeft < 0) throw malformed('too many objects');
    if (tag === TAG.date || tag === TAG.bytes || tag === TAG.buffer) return this.leaf(tag);
    const count = this.entries(depth);
    if (tag === TAG.object) return this.#object({}, count, depth + 1);
    if (tag === TAG.dictionary) return this.#object(Object.create(null), count, depth + 1);
    if (tag !== TAG.array) return this.#collection(tag === TAG.map ? new Map() : new Set(), count, depth + 1);
    const items: unknown[] = [];
    while (items.length < count) items.push(this.value(depth + 1));
    return items;
  }

  /**
   * Reads one value directly into the tree nodes of a value store (nodes.ts). Decoding it into plain JavaScript objects
   * first would need memory for a second copy of the state.
   */
  stored(depth: number, tag = this.tag()): Settled {
    if (tag < TAG.date) return this.primitive(tag);
    const kind = CONTAINER_KINDS[tag];
    if (kind === undefined) return new Leaf(this.leaf(tag));
    const node = emptyNode(kind);
    for (let left = this.entries(depth); left > 0; left--) {
      const key = kind === 'array' ? undefined : this.key(kind);
      if (node.find(key) >= 0) throw malformed('a key twice');
      node.append(key, kind === 'set' ? undefined : this.stored(depth + 1));
    }
    node.seal();
    return node;
  }

  /** Reads a key of an object, Map or Set. */
  protected key(kind: ContainerKind): Primitive {
    const tag = this.tag();
    const isName = hasProperties(kind);
    const key = tag === TAG.utf8 ? this.#utf8(isName) : this.primitive(tag);
    if (typeof key === 'string') return key;
    if (isName) throw malformed('a key that is no string');
    if (Object.is(key, -0)) throw malformed('the key -0');
    return key;
  }

  /**
   * Reads what follows the tag of a UTF-8 string, if the string is short and ASCII, and points `text` at its bytes.
   * Otherwise reads nothing, and returns false.
   */
  protected ascii(text: AsciiText): boolean {
    const bytes = this.#bytes;
    const start = this.#at + 1;
    if (start > bytes.length) return false;
    const length = bytes[start - 1]!;
    if (length > 127 || start + length > bytes.length) return false;
    for (let at = start; at < start + length; at++) if (bytes[at]! > 127) return false;
    text.start = start;
    text.length = length;
    this.#at = start + length;
    return true;
  }

  protected leaf(tag: number): Date | Uint8Array {
    if (tag === TAG.date) return this.#date();
    if (tag === TAG.bytes) return new Uint8Array(this.#sized());
    if (tag === TAG.buffer) return Buffer.from(new Uint8Array(this.#sized()).buffer);
    throw malformed(`tag ${tag} has no meaning here`);
  }

  /** Reads the number of entries of a container that has `depth` containers around it. */
  protected entries(depth: number): number {
    if (depth >= MAX_DEPTH) throw malformed(`nested more than ${MAX_DEPTH} deep`);
    const count = this.count();
    if (count > MAX_ENTRIES) throw malformed('too many entries');
    return count;
  }

  #object(object: Record<string, unknown>, count: number, depth: number): object {
    let lastIndex = -1;
    for (let done = 0; done < count; done++) {
      const tag = this.tag();
      const key = tag === TAG.utf8 ? this.#utf8(true) : this.primitive(tag);
      if (typeof key !== 'string') throw malformed('a key that is no string');
      if (isIndex(key)) {
        if (Number(key) <= lastIndex) throw malformed('keys out of order');
        if (lastIndex < 0) {
          // V8 stores integer keys in an array, so the single key "1000" would cost 12 KB. Briefly setting the highest
          // possible index makes V8 use a hash table for this object instead.
          object[MAX_INDEX] = undefined;
          delete object[MAX_INDEX];
        }
        lastIndex = Number(key);
      } else lastIndex = Infinity;
      if (!(key in object)) object[key] = this.value(depth);
      else if (Object.hasOwn(object, key)) throw malformed('a key twice');
      else {
        // The key is inherited, such as `__proto__`. A plain assignment could set the prototype instead of a property.
        Object.defineProperty(object, key, {
          value: this.value(depth),
          writable: true,
          enumerable: true,
          configurable: true,
        });
      }
    }
    return object;
  }

  #collection(collection: Map<unknown, unknown> | Set<unknown>, count: number, depth: number): object {
    for (let done = 0; done < count; done++) {
      const key = this.primitive(this.tag());
      if (collection instanceof Map) collection.set(key, this.value(depth));
      else collection.add(key);
      if (collection.size === done || Object.is(key, -0)) throw malformed('a key twice, or the key -0');
    }
    return collection;
  }

  protected primitive(tag: number): Primitive {
    switch (tag) {
      case TAG.undefined:
        return undefined;
      case TAG.null:
        return null;
      case TAG.false:
      case TAG.true:
        return tag === TAG.true;
      case TAG.count:
        return this.count();
      case TAG.float: {
        const value = this.#float();
        if (isCount(value)) throw malformed('a count written as a float');
        return value;
      }
      case TAG.utf8:
        return this.#utf8(false);
      case TAG.utf16: {
        const bytes = this.#sized();
        const text = bytes.toString('utf16le');
        if (bytes.length % 2 === 1 || !hasLoneSurrogate(text)) throw malformed('needless or cut UTF-16');
        return text;
      }
      case TAG.bigint:
      case TAG.negativeBigint: {
        const bytes = this.#sized();
        if (bytes.length === 0 ? tag === TAG.negativeBigint : bytes[0] === 0) throw malformed('a padded bigint');
        const magnitude = BigInt(`0x0${bytes.toString('hex')}`);
        return tag === TAG.bigint ? magnitude : -magnitude;
      }
      default:
        throw malformed(`tag ${tag} has no meaning here`);
    }
  }

  #utf8(isName: boolean): string {
    const start = this.#at;
    const length = this.#byte();
    if (length <= SHORT_TEXT && length <= this.#bytes.length - this.#at) {
      const text = isName ? nameAt(this.#bytes, this.#at, length) : shortAsciiAt(this.#bytes, this.#at, length);
      this.#at += length;
      if (text !== undefined) return text;
    }
    this.#at = start;
    const bytes = this.#sized();
    if (!isUtf8(bytes)) throw malformed('invalid UTF-8');
    return bytes.toString('utf8');
  }

  #date(): Date {
    const millis = this.#float();
    const date = new Date(millis);
    if (!Object.is(date.getTime(), millis)) throw malformed('a time that no Date has');
    return date;
  }

  #float(): number {
    for (let at = 0; at < 8; at++) FLOAT.setUint8(at, this.#byte());
    const value = FLOAT.getFloat64(0, true);
    if (Number.isNaN(value) && FLOAT.getBigUint64(0, true) !== 0x7ff8n << 48n) throw malformed('an unusual NaN');
    return value;
  }

  #sized(): Buffer {
    const length = this.count();
    if (length > this.#bytes.length - this.#at) throw malformed('it ends too early');
    this.#at += length;
    return Buffer.from(this.#bytes.buffer, this.#bytes.byteOffset + this.#at - length, length);
  }

  protected count(): number {
    let count = 0;
    for (let shift = 0; ; shift += 7) {
      const byte = this.#byte();
      if ((shift === 28 && byte > 15) || (shift > 0 && byte === 0)) throw malformed('a padded or overlong count');
      count |= (byte & 127) << shift;
      if (byte < 128) return count >>> 0;
    }
  }

  protected tag(): number {
    if (this.#at < this.#bytes.length) return this.#bytes[this.#at++]!;
    this.#hasMore();
    return this.#byte();
  }

  #byte(): number {
    if (this.#at >= this.#bytes.length) throw malformed('it ends too early');
    return this.#bytes[this.#at++]!;
  }

  #hasMore(): boolean {
    while (this.#at === this.#bytes.length) {
      const next = this.#more?.next();
      if (next === undefined || next.done) return false;
      this.#bytes = next.value;
      this.#at = 0;
    }
    return true;
  }
}

keepShape(new ValueReader(new Uint8Array(0), 0));

/** Decodes the result of `encodeValue` into new JavaScript objects. Throws `MalformedValue` for any other bytes. */
export function decodeValue(bytes: Uint8Array): unknown {
  if (bytes.length > MAX_VALUE_BYTES) throw malformed(`more than ${MAX_VALUE_BYTES} bytes`);
  const reader = new ValueReader(bytes, MAX_VALUE_OBJECTS);
  reader.version();
  const value = reader.value();
  reader.end();
  return value;
}
