/**
 * A small library for declaring binary formats. A message's fields and their limits are declared once, and its writer,
 * its reader and its TypeScript type are derived from that declaration. Integers are little-endian.
 *
 * Readers are safe for untrusted input: they throw BAD_FRAME, and never allocate memory based on a length field alone.
 * Each field costs an indirect call, so messages on the hot path are encoded by hand instead.
 * @module
 */
import { ByteReader, badFrame } from './byte-reader.ts';
import { ByteWriter } from './byte-writer.ts';

/**
 * How values of one type are written and read. For example:
 *
 *     const ORDER = codec.struct({ id: codec.u64, items: codec.list(codec.u8, codec.prose(80), 20) });
 *     type Order = codec.ValueOf<typeof ORDER>;
 *     const order: Order = ORDER.decode(ORDER.encode({ id: 7, items: ['ink'] }));
 */
export interface Codec<Value> {
  /**
   * Throws a RangeError if a number does not fit its field. Only the reader checks that a text matches its pattern, and
   * that a list or a byte string is within its maximum length.
   */
  write(writer: ByteWriter, value: Value): void;
  /** Throws BAD_FRAME for malformed bytes. Byte strings in the value are views of the input, not copies. */
  read(reader: ByteReader): Value;
  /** Returns the bytes of one value. The buffer starts with `capacityBytes` (default 256), and grows as needed. */
  encode(value: Value, capacityBytes?: number): Uint8Array;
  /** Reads one value from `bytes`. Throws BAD_FRAME if the bytes are malformed, or if any are left over. */
  decode(bytes: Uint8Array): Value;
  /** Adds validation: the returned codec's reader throws BAD_FRAME with the text `what` if `isWrong` returns true. */
  refuse(what: string, isWrong: (value: Value) => boolean): Codec<Value>;
  /**
   * Returns a codec with the same binary format, whose values are converted to another type. `afterRead` may throw
   * BAD_FRAME.
   */
  convert<Other>(afterRead: (value: Value) => Other, beforeWrite: (other: Other) => Value): Codec<Other>;
}

/** The type of a codec's values. */
export type ValueOf<Of> = Of extends { read(reader: ByteReader): infer Value } ? Value : never;

/** Codecs by name: the fields of a `struct`, or the kinds of a `union`. */
export type Table = Readonly<Record<string, Pick<Codec<unknown>, 'read' | 'write'>>>;

/** The type of the values of `struct(fields)`. A field whose value may be undefined is optional. */
export type StructOf<Fields> = {
  readonly [Name in keyof Fields as undefined extends ValueOf<Fields[Name]> ? never : Name]: ValueOf<Fields[Name]>;
} & {
  readonly [Name in keyof Fields as undefined extends ValueOf<Fields[Name]> ? Name : never]?: Exclude<
    ValueOf<Fields[Name]>,
    undefined
  >;
};

/** The type of the values of `union(tag, kinds)`: a value of one of the codecs, with that codec's key as `kind`. */
export type UnionOf<Kinds> = { [Kind in keyof Kinds]: { readonly kind: Kind } & ValueOf<Kinds[Kind]> }[keyof Kinds];

/** Creates a codec from a hand-written reader and writer. */
export function custom<Value>(
  read: (reader: ByteReader) => Value,
  write: (writer: ByteWriter, value: Value) => void,
): Codec<Value> {
  return {
    read,
    write,
    encode(value, capacityBytes = 256) {
      const writer = new ByteWriter(capacityBytes);
      write(writer, value);
      return writer.written();
    },
    decode(bytes) {
      const reader = new ByteReader(bytes);
      const value = read(reader);
      reader.end();
      return value;
    },
    refuse: (what, isWrong) =>
      custom((reader) => {
        const value = read(reader);
        if (isWrong(value)) throw badFrame(what);
        return value;
      }, write),
    convert: (afterRead, beforeWrite) =>
      custom(
        (reader) => afterRead(read(reader)),
        (writer, other) => write(writer, beforeWrite(other)),
      ),
  };
}

const unsigned = (width: 'u8' | 'u16' | 'u32' | 'u64'): Codec<number> =>
  custom(
    (reader) => reader[width](),
    (writer, value) => writer[width](value),
  );

/** An unsigned integer in one byte. */
export const u8 = unsigned('u8');
/** An unsigned integer in two bytes. */
export const u16 = unsigned('u16');
/** An unsigned integer in four bytes. */
export const u32 = unsigned('u32');
/** An unsigned integer in eight bytes, at most 2^53 - 1. */
export const u64 = unsigned('u64');

/** One byte, 0 or 1. */
export const flag = custom(
  (reader) => reader.flag(),
  (writer, value) => writer.u8(value ? 1 : 0),
);

/** All bytes that are left. */
export const rest = custom(
  (reader) => reader.rest(),
  (writer, value) => writer.raw(value),
);

/** A `u8` length followed by text that matches `pattern`. The pattern must allow only ASCII. */
export const ascii = (pattern: RegExp): Codec<string> =>
  custom(
    (reader) => reader.ascii(pattern),
    (writer, value) => writer.ascii(value),
  );

/**
 * Text for people, as a `u16` length and UTF-8. The writer cuts the text at `maxBytes`, and the reader turns control
 * characters into spaces.
 */
export const prose = (maxBytes: number): Codec<string> =>
  custom(
    (reader) => reader.prose(maxBytes),
    (writer, value) => writer.prose(value, maxBytes),
  );

/** A byte string, preceded by its length. The codec `length` encodes that length, for example `u16`. */
export const bytes = (length: Codec<number>, maxBytes = Infinity): Codec<Uint8Array> =>
  custom(
    (reader) => reader.raw(within(length.read(reader), maxBytes)),
    (writer, value) => {
      length.write(writer, value.length);
      writer.raw(value);
    },
  );

/** One of `values`, stored as one byte with its index in that array. So add new values only at the end of the array. */
export const choice = <const Value extends string>(values: readonly Value[]): Codec<Value> =>
  u8
    .refuse('an unknown choice', (position) => position >= values.length)
    .convert(
      (position) => values[position]!,
      (value) => values.indexOf(value),
    );

/** An optional number, where undefined is stored as 0. */
export const unlessZero = (number: Codec<number>): Codec<number | undefined> =>
  number.convert(
    (value) => value || undefined,
    (value) => value ?? 0,
  );

/** A value or null, stored as a flag followed by the value if there is one. */
export const nullable = <Value>(codec: Codec<Value>): Codec<Value | null> =>
  custom(
    (reader) => (reader.flag() ? codec.read(reader) : null),
    (writer, value) => {
      writer.u8(value === null ? 0 : 1);
      if (value !== null) codec.write(writer, value);
    },
  );

/**
 * An optional field at the end of a message.
 * @param absent - What the reader returns if the message ends before the field: null or undefined. For this value, the
 * writer writes nothing.
 */
export const trailing = <Value, Absent extends null | undefined>(
  codec: Codec<Value>,
  absent: Absent,
): Codec<Value | Absent> =>
  custom(
    (reader) => (reader.isAtEnd ? absent : codec.read(reader)),
    (writer, value) => {
      if (value !== absent) codec.write(writer, value as Value);
    },
  );

/** A list, preceded by its length, which the codec `count` encodes. Each item must take at least one byte. */
export const list = <Item>(count: Codec<number>, item: Codec<Item>, maxItems = Infinity): Codec<readonly Item[]> =>
  custom<readonly Item[]>(
    (reader) => {
      const items: Item[] = [];
      for (let left = within(count.read(reader), maxItems); left > 0; left--) items.push(readItem(reader, item));
      return items;
    },
    (writer, items) => {
      count.write(writer, items.length);
      for (const one of items) item.write(writer, one);
    },
  );

/** A list without a count, which extends to the end of the input. Each item must take at least one byte. */
export const repeated = <Item>(item: Codec<Item>, maxItems = Infinity): Codec<readonly Item[]> =>
  custom<readonly Item[]>(
    (reader) => {
      const items: Item[] = [];
      while (!reader.isAtEnd) within(items.push(readItem(reader, item)), maxItems);
      return items;
    },
    (writer, items) => {
      for (const one of items) item.write(writer, one);
    },
  );

/** An object, stored as its fields in the order of declaration. The reader leaves out properties that are undefined. */
export function struct<Fields extends Table>(fields: Fields): Codec<StructOf<Fields>> {
  const all = Object.entries(fields).map(([name, codec]) => ({ name, codec }));
  return custom(
    (reader) => {
      const values: Record<string, unknown> = {};
      for (const { name, codec } of all) {
        const value = codec.read(reader);
        if (value !== undefined) values[name] = value;
      }
      return values as StructOf<Fields>;
    },
    (writer, values) => {
      for (const { name, codec } of all) codec.write(writer, (values as Record<string, unknown>)[name]);
    },
  );
}

/**
 * An object of one of several kinds. It is stored as its `kind`, which the codec `tag` encodes, followed by the fields
 * of that kind.
 */
export const union = <Kinds extends Table>(tag: Codec<string | number>, kinds: Kinds): Codec<UnionOf<Kinds>> =>
  custom(
    (reader) => {
      const kind = tag.read(reader);
      if (!Object.hasOwn(kinds, kind)) throw badFrame('an unknown kind');
      return Object.assign({ kind }, kinds[kind]!.read(reader)) as UnionOf<Kinds>;
    },
    (writer, value) => {
      tag.write(writer, value.kind as string | number);
      kinds[value.kind]!.write(writer, value);
    },
  );

/**
 * A value preceded by the fixed byte `tag`, such as a version.
 * @param other - The text of the error that the reader throws if the first byte is not `tag`.
 */
export const tagged = <Value>(tag: number, codec: Codec<Value>, other = 'a message of another kind'): Codec<Value> =>
  custom(
    (reader) => {
      if (reader.u8() !== tag) throw badFrame(other);
      return codec.read(reader);
    },
    (writer, value) => {
      writer.u8(tag);
      codec.write(writer, value);
    },
  );

function within(length: number, max: number): number {
  if (length > max) throw badFrame(`a length beyond its limit of ${max}`);
  return length;
}

/**
 * Reads one item of a list. An item of zero bytes is refused: otherwise a short input could declare billions of items,
 * and exhaust the memory.
 */
function readItem<Item>(reader: ByteReader, codec: Codec<Item>): Item {
  const { offset } = reader;
  const item = codec.read(reader);
  if (reader.offset === offset) throw badFrame('an item without bytes');
  return item;
}
