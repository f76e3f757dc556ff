/**
 * The records of an append. A few bytes stand in the operation: `u32 count`, and for each `u32 length, bytes`. More lie in the
 * command's out-of-line value, as records.ts keeps them but with the time 0, and the operation has OUT_OF_LINE and an `OutOfLineRecords`.
 */

import { ScriptoriumError } from '../../../base/errors.ts';
import { MAX_OUT_OF_LINE_BYTES } from '../../../core/limits.ts';
import { u32At } from '../../../wire/byte-reader.ts';
import type { ByteWriter } from '../../../wire/byte-writer.ts';
import * as codec from '../../../wire/codec.ts';
import { isJson } from './json.ts';
import { joined, RECORD_HEADER_BYTES } from './records.ts';

const { flag, list, struct, u8, u32 } = codec;

/** An append of this size always travels in an out-of-line value, and stays there. A smaller one is merged with others later. */
export const MIN_OUT_OF_LINE_BYTES = 16 * 1024;
export const MAX_RECORD_BYTES = 16 * 1024 * 1024;
/** The dead letter of a record is a little longer. */
export const MAX_STORED_BYTES = MAX_RECORD_BYTES + 1024;
/** Only a single record makes a longer run. */
export const MAX_RUN_BYTES = 1024 * 1024;
/** The leader looks at each, on the thread that leads. */
export const MAX_OUT_OF_LINE_RECORDS = 250_000;
const OUT_OF_LINE = 0xffff_ffff;

const RUN = struct({ count: u32, bytes: u32 }).refuse(
  'a run of records beyond its limits',
  ({ count, bytes }) =>
    count === 0 ||
    bytes < count * RECORD_HEADER_BYTES ||
    bytes > (count === 1 ? RECORD_HEADER_BYTES + MAX_STORED_BYTES : MAX_RUN_BYTES),
);
/** The runs follow each other from `offset` of the out-of-line value on. `isJson`: each record is JSON, as the leader has checked. */
const OUT_OF_LINE_RECORDS = struct({ offset: u32, isJson: flag, runs: list(u8, RUN) });
export type OutOfLineRecords = codec.ValueOf<typeof OUT_OF_LINE_RECORDS>;
export type NewRecords = readonly Uint8Array[] | OutOfLineRecords;

export const isOutOfLine = (records: NewRecords): records is OutOfLineRecords => !Array.isArray(records);
export const isNone = (records: NewRecords): boolean => (isOutOfLine(records) ? records.runs : records).length === 0;
export const endOf = ({ offset, runs }: OutOfLineRecords): number => runs.reduce((sum, { bytes }) => sum + bytes, offset);

/** By hand, since every append has them. */
export const RECORDS = codec.custom<NewRecords>(
  (reader) => {
    const count = reader.u32();
    if (count === 1) return [reader.raw(reader.u32())]; // `push` would reserve room for 16 more
    if (count === OUT_OF_LINE) return OUT_OF_LINE_RECORDS.read(reader);
    const records: Uint8Array[] = [];
    for (let left = count; left > 0; left--) records.push(reader.raw(reader.u32()));
    return records;
  },
  (writer, records) => {
    writer.u32(isOutOfLine(records) ? OUT_OF_LINE : records.length);
    if (isOutOfLine(records)) OUT_OF_LINE_RECORDS.write(writer, records);
    else
      for (const record of records) {
        writer.u32(record.length);
        writer.raw(record);
      }
  },
);

/** What these records take in an out-of-line value. Throws TOO_LARGE. */
export function outOfLineBytesOf(records: readonly Uint8Array[], maxRecordBytes: number): number {
  if (records.length > MAX_OUT_OF_LINE_RECORDS)
    throw new ScriptoriumError('TOO_LARGE', `an append has at most ${MAX_OUT_OF_LINE_RECORDS} records; split them`);
  let bytes = 0;
  for (const { length } of records) {
    if (length > maxRecordBytes) throw tooLarge('a record has', length, maxRecordBytes);
    bytes += RECORD_HEADER_BYTES + length;
  }
  if (bytes > MAX_OUT_OF_LINE_BYTES) throw tooLarge('the records of an append take', bytes, MAX_OUT_OF_LINE_BYTES);
  return bytes;
}

export const tooLarge = (what: string, bytes: number, bound: number): ScriptoriumError =>
  new ScriptoriumError('TOO_LARGE', `${what} ${bytes} bytes, the bound is ${bound}; split them`);

export function writeOutOfLine(value: ByteWriter, records: readonly Uint8Array[], areJson: boolean): OutOfLineRecords {
  const offset = value.length;
  const runs = [{ count: 0, bytes: 0 }];
  for (const record of records) {
    const bytes = RECORD_HEADER_BYTES + record.length;
    if (runs.at(-1)!.count > 0 && runs.at(-1)!.bytes + bytes > MAX_RUN_BYTES) runs.push({ count: 0, bytes: 0 });
    runs.at(-1)!.count++;
    runs.at(-1)!.bytes += bytes;
    value.u32(record.length);
    value.u64(0);
    value.raw(record);
  }
  return { offset, isJson: areJson, runs };
}

/** Throws unless the out-of-line value, in consecutive `parts`, consists of just what its appends say. No state machine can look. */
export function checkOutOfLineValue(appends: readonly OutOfLineRecords[], parts: readonly Uint8Array[]): void {
  if (appends.flatMap(({ runs }) => runs).reduce((sum, { count }) => sum + count, 0) > MAX_OUT_OF_LINE_RECORDS)
    throw new Error('it has too many records');
  const cursor = new PartCursor(parts);
  for (const { offset, runs, isJson: mustBeJson } of appends) {
    if (offset !== cursor.offset) throw new Error('its appends do not follow each other');
    for (const { count, bytes } of runs) {
      const end = cursor.offset + bytes;
      for (let left = count; left > 0; left--) {
        const length = cursor.u32();
        if (cursor.u32() !== 0 || cursor.u32() !== 0) throw new Error('a record has a time of its own');
        if (!mustBeJson) cursor.skip(length);
        else if (!isJson(cursor.take(length))) throw new Error('a record is no JSON');
      }
      if (cursor.offset !== end) throw new Error('a run has other records than it says');
    }
  }
  if (cursor.offset !== parts.reduce((sum, { length }) => sum + length, 0))
    throw new Error('it has more than records of named logs');
}

class PartCursor {
  offset = 0;
  readonly #parts: readonly Uint8Array[];
  #part = 0;
  #used = 0;

  constructor(parts: readonly Uint8Array[]) {
    this.#parts = parts;
  }

  u32(): number {
    const part = this.#parts[this.#part];
    const used = this.#used;
    if (part === undefined || used + 4 > part.length) return u32At(this.take(4), 0);
    this.skip(4);
    return u32At(part, used);
  }

  take(length: number): Uint8Array {
    const views: Uint8Array[] = [];
    this.skip(length, views);
    return joined(views);
  }

  skip(length: number, views?: Uint8Array[]): void {
    for (const end = this.offset + length; this.offset < end; ) {
      const part = this.#parts[this.#part];
      if (part === undefined) throw new Error('it ends inside a record');
      const bytes = Math.min(end - this.offset, part.length - this.#used);
      views?.push(part.subarray(this.#used, this.#used + bytes));
      this.offset += bytes;
      this.#used += bytes;
      if (this.#used === part.length) {
        this.#part = this.#part + 1;
        this.#used = 0;
      }
    }
  }
}
