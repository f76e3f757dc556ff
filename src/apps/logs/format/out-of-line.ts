/**
 * How an append to a named log carries its records. There are two forms:
 *
 * - Inline, for small appends. The operation has `u32 count`, and `u32 length, bytes` for each record.
 * - Out of line, for large appends. The records are stored in the command's out-of-line value, in the format of
 *   records.ts, with each timestamp set to 0. The operation has OUT_OF_LINE in place of the count, and then an
 *   `OutOfLineRecords`.
 *
 * The out-of-line records of an append are divided into "runs" of consecutive records. The state machine turns the runs
 * into extents. A run has at most MAX_RUN_BYTES, unless it is a single record, so these extents have that limit too.
 */

import { ScriptoriumError } from '../../../base/errors.ts';
import { MAX_OUT_OF_LINE_BYTES } from '../../../core/limits.ts';
import { u32At } from '../../../wire/byte-reader.ts';
import type { ByteWriter } from '../../../wire/byte-writer.ts';
import * as codec from '../../../wire/codec.ts';
import { isJson } from './json.ts';
import { joined, RECORD_HEADER_BYTES } from './records.ts';

const { flag, list, struct, u8, u32 } = codec;

/**
 * An append of at least this many bytes always goes out of line. Compaction also uses this threshold, to decide which
 * extents are small enough to merge (state/tiers/planner.ts).
 */
export const MIN_OUT_OF_LINE_BYTES = 16 * 1024;
export const MAX_RECORD_BYTES = 16 * 1024 * 1024;
/** The largest record that a log stores. It allows for the header that a dead letter adds to the original record. */
export const MAX_STORED_BYTES = MAX_RECORD_BYTES + 1024;
/** Maximum size of a run, unless the run is a single record. */
export const MAX_RUN_BYTES = 1024 * 1024;
/** Maximum number of records in an out-of-line value. It bounds how long checking a value blocks the leader. */
export const MAX_OUT_OF_LINE_RECORDS = 250_000;
const OUT_OF_LINE = 0xffff_ffff;

const RUN = struct({ count: u32, bytes: u32 }).refuse(
  'a run of records beyond its limits',
  ({ count, bytes }) =>
    count === 0 ||
    bytes < count * RECORD_HEADER_BYTES ||
    bytes > (count === 1 ? RECORD_HEADER_BYTES + MAX_STORED_BYTES : MAX_RUN_BYTES),
);
/**
 * Locates an append's records in the out-of-line value: the runs are stored back to back, starting at `offset`.
 * `isJson` claims that each record is JSON. The leader verifies the claim before it proposes the command.
 */
const OUT_OF_LINE_RECORDS = struct({ offset: u32, isJson: flag, runs: list(u8, RUN) });
export type OutOfLineRecords = codec.ValueOf<typeof OUT_OF_LINE_RECORDS>;
export type NewRecords = readonly Uint8Array[] | OutOfLineRecords;

export const isOutOfLine = (records: NewRecords): records is OutOfLineRecords => !Array.isArray(records);
export const isNone = (records: NewRecords): boolean => (isOutOfLine(records) ? records.runs : records).length === 0;
export const endOf = ({ offset, runs }: OutOfLineRecords): number =>
  runs.reduce((sum, { bytes }) => sum + bytes, offset);

/** Codec of an append's records in either form. It is written by hand for speed, because every append uses it. */
export const RECORDS = codec.custom<NewRecords>(
  (reader) => {
    const count = reader.u32();
    if (count === 1) return [reader.raw(reader.u32())]; // Saves memory: `push` would reserve room for 16 more items.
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

/** Returns the size in bytes of `records` in an out-of-line value. Throws TOO_LARGE if they exceed a limit. */
export function outOfLineBytesOf(records: readonly Uint8Array[], maxRecordBytes: number): number {
  if (records.length > MAX_OUT_OF_LINE_RECORDS)
    throw new ScriptoriumError(
      'TOO_LARGE',
      `an append must have at most ${MAX_OUT_OF_LINE_RECORDS} records; split it into several appends`,
    );
  let bytes = 0;
  for (const { length } of records) {
    if (length > maxRecordBytes) throw tooLarge('a record has', length, maxRecordBytes);
    bytes += RECORD_HEADER_BYTES + length;
  }
  if (bytes > MAX_OUT_OF_LINE_BYTES) throw tooLarge('the records of an append take', bytes, MAX_OUT_OF_LINE_BYTES);
  return bytes;
}

export const tooLarge = (what: string, bytes: number, bound: number): ScriptoriumError =>
  new ScriptoriumError('TOO_LARGE', `${what} ${bytes} bytes, but the limit is ${bound}; split the data`);

/** Appends `records` to the out-of-line value that `value` is writing, and returns their location. */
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

/**
 * Throws unless an out-of-line value contains exactly the records that `appends` declare. `parts` are the consecutive
 * buffers of the value. The leader calls this before proposing, because the state machine cannot read the value.
 */
export function checkOutOfLineValue(appends: readonly OutOfLineRecords[], parts: readonly Uint8Array[]): void {
  if (appends.flatMap(({ runs }) => runs).reduce((sum, { count }) => sum + count, 0) > MAX_OUT_OF_LINE_RECORDS)
    throw new Error('the out-of-line value has too many records');
  const cursor = new PartCursor(parts);
  for (const { offset, runs, isJson: mustBeJson } of appends) {
    if (offset !== cursor.offset) throw new Error('the appends in the out-of-line value are not contiguous');
    for (const { count, bytes } of runs) {
      const end = cursor.offset + bytes;
      for (let left = count; left > 0; left--) {
        const length = cursor.u32();
        if (cursor.u32() !== 0 || cursor.u32() !== 0) throw new Error('an out-of-line record must have the time 0');
        if (!mustBeJson) cursor.skip(length);
        else if (!isJson(cursor.take(length))) throw new Error('a record is not JSON');
      }
      if (cursor.offset !== end) throw new Error('the records of a run do not have the declared size');
    }
  }
  if (cursor.offset !== parts.reduce((sum, { length }) => sum + length, 0))
    throw new Error('the out-of-line value has extra bytes after its last record');
}

/** Reads sequentially through several buffers as if they were one. */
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
      if (part === undefined) throw new Error('the out-of-line value ends inside a record');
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
