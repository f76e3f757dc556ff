/**
 * The encoding of a named log's records, which is the same in memory, in a data blob and in the answer to a read:
 * `u32 length, u64 time in ms, bytes`, little-endian. Records follow each other without gaps.
 *
 * A client encodes its records with the time 0, because the leader assigns the time later. The leader then writes the
 * time into the first record of each out-of-line value in a body. The real time of a record with the time 0 is that of
 * the preceding record. If it is the first record of its extent, its real time is the time that is stored with the extent.
 */

import { u32At } from '../../../wire/byte-reader.ts';
import { putU64 } from '../../../wire/byte-writer.ts';

export const RECORD_HEADER_BYTES = 12;
export const TIME_OFFSET = 4;

/** Offset of the record after the one at `offset`. */
export const recordAfter = (bytes: Uint8Array, offset: number): number =>
  offset + RECORD_HEADER_BYTES + u32At(bytes, offset);

export const recordTime = (bytes: Uint8Array, offset: number): number =>
  u32At(bytes, offset + 4) + u32At(bytes, offset + 8) * 2 ** 32;

/** Returns the size in bytes of the first `count` records, or null if `bytes` has fewer records. */
export function lengthOf(bytes: Uint8Array, count: number): number | null {
  let end = 0;
  for (let left = count; left > 0; left--) {
    if (end + RECORD_HEADER_BYTES > bytes.length) return null;
    end = recordAfter(bytes, end);
  }
  return end <= bytes.length ? end : null;
}

/**
 * Replaces each time 0 in `records`, in place, with the time of the preceding record. If the first record has the time
 * 0, it gets `oldestMillis`.
 */
export function fillInTimes(records: Uint8Array, oldestMillis: number): Uint8Array {
  for (let at = 0, millis = oldestMillis; at < records.length; at = recordAfter(records, at)) {
    const own = recordTime(records, at);
    if (own === 0) putU64(records, at + TIME_OFFSET, millis);
    else millis = own;
  }
  return records;
}

/** Concatenates buffers. A single buffer is returned without a copy. */
export const joined = (runs: readonly Uint8Array[]): Uint8Array => (runs.length === 1 ? runs[0]! : Buffer.concat(runs));

export function countOf(records: Uint8Array): number {
  let count = 0;
  for (let at = 0; at < records.length; at = recordAfter(records, at)) count++;
  return count;
}
