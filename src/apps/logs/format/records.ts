/** A record is the same in memory, in a pack and in a page: `u32 length, u64 time in ms, bytes`, little-endian. */
import { u32At } from '../../../service.ts';

export const RECORD_HEADER_BYTES = 12;

/** Offset of the record after the one at `offset`. */
export const recordAfter = (bytes: Uint8Array, offset: number): number =>
  offset + RECORD_HEADER_BYTES + u32At(bytes, offset);

export const recordTime = (bytes: Uint8Array, offset: number): number =>
  u32At(bytes, offset + 4) + u32At(bytes, offset + 8) * 2 ** 32;

/** Bytes of the first `count` records; null if `bytes` has fewer. */
export function lengthOf(bytes: Uint8Array, count: number): number | null {
  let end = 0;
  for (let left = count; left > 0; left--) {
    if (end + RECORD_HEADER_BYTES > bytes.length) return null;
    end = recordAfter(bytes, end);
  }
  return end <= bytes.length ? end : null;
}

/** Runs of records as one. A single one is not copied. */
export const joined = (runs: readonly Uint8Array[]): Uint8Array => (runs.length === 1 ? runs[0]! : Buffer.concat(runs));
