/**
 * How an append to a named log carries its records. There are two forms:
 *
 * - Inline, for tiny appends to very many logs (../client/scatter.ts). The operation has `u32 count`, and
 *   `u32 length, bytes` for each record.
 * - Out of line, for all other appends. The records are stored in the command's out-of-line value, in the format of
 *   records.ts, with each timestamp set to 0. The operation has OUT_OF_LINE in place of the count, and then an
 *   `OutOfLineRecords`.
 *
 * The out-of-line records of an append are divided into "runs" of consecutive records. The state machine turns the runs
 * into extents. A run has at most MAX_RUN_BYTES, unless it is a single record, so these extents have that limit too.
 */

import { ScriptoriumError } from '../../../base/errors.ts';
import { MAX_OUT_OF_LINE_BYTES } from '../../../core/limits.ts';
import { u32At } from '../../../wire/byte-reader.ts';
import * as codec from '../../../wire/codec.ts';
import { isJson } from './json.ts';
import { RECORD_HEADER_BYTES, TIME_OFFSET } from './records.ts';

const { flag, list, struct, u8, u32 } = codec;

/** Compaction merges the extents of out-of-line records that are smaller than this (state/tiers/planner.ts). */
export const SMALL_EXTENT_BYTES = 16 * 1024;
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

/**
 * Throws unless an out-of-line value contains exactly the records that `appends` declare. The leader calls this before
 * proposing, because the state machine cannot read the value.
 */
export function checkOutOfLineValue(appends: readonly OutOfLineRecords[], value: Uint8Array): void {
  let records = 0;
  let at = 0;
  for (const { offset, runs, isJson: mustBeJson } of appends) {
    if (offset !== at) throw new Error('the appends in the out-of-line value are not contiguous');
    for (const { count, bytes } of runs) {
      records += count;
      if (records > MAX_OUT_OF_LINE_RECORDS) throw new Error('the out-of-line value has too many records');
      if (at + bytes > value.length) throw new Error('the out-of-line value ends inside a record');
      checkRun(value, at, at + bytes, count, mustBeJson);
      at += bytes;
    }
  }
  if (at !== value.length) throw new Error('the out-of-line value has extra bytes after its last record');
}

function checkRun(value: Uint8Array, start: number, end: number, count: number, mustBeJson: boolean): void {
  let at = start;
  let left = count;
  for (; left > 0 && at + RECORD_HEADER_BYTES <= end; left--) {
    if (u32At(value, at + TIME_OFFSET) !== 0 || u32At(value, at + TIME_OFFSET + 4) !== 0)
      throw new Error('an out-of-line record must have the time 0');
    const content = at + RECORD_HEADER_BYTES;
    at = content + u32At(value, at);
    if (mustBeJson && at <= end && !isJson(value.subarray(content, at))) throw new Error('a record is not JSON');
  }
  if (left > 0 || at !== end) throw new Error('the records of a run do not have the declared size');
}
