/** Names of logs and of what belongs to them, and what else the formats share. */
import { type ByteReader, codec } from '../../../service.ts';

export const NAME = /^[!-~]{1,200}$/;
export const NAME_OR_NOTHING = /^[!-~]{0,200}$/;
export const NAME_FIELD = codec.ascii(NAME);
export const NAME_OR_NOTHING_FIELD = codec.ascii(NAME_OR_NOTHING);
export const NAMES = codec.repeated(NAME_FIELD);

/** Reads what follows the kind of an operation, which `kinds` must have. */
export const readFields = <Kinds extends codec.Table>(kinds: Kinds, kind: number, reader: ByteReader) =>
  Object.assign({ kind }, kinds[kind]!.read(reader)) as codec.UnionOf<Kinds>;

/** By hand, since every append has them. */
export const RECORDS = codec.custom<readonly Uint8Array[]>(
  (reader) => {
    const count = reader.u32();
    if (count === 1) return [reader.raw(reader.u32())]; // `push` would reserve room for 16 more
    const records: Uint8Array[] = [];
    for (let left = count; left > 0; left--) records.push(reader.raw(reader.u32()));
    return records;
  },
  (writer, records) => {
    writer.u32(records.length);
    for (const record of records) {
      writer.u32(record.length);
      writer.raw(record);
    }
  },
);
