/**
 * Checksums and a monotonic clock that work on every system, and that do not load the native addon.
 *
 * A state machine and its tests need these functions, but `scriptorium/machine` and `scriptorium/testing` must load no
 * native code. So the functions begin as JavaScript. Every server and every network client imports addon.ts, which
 * replaces them with the native ones before that server or client can start.
 */

const POLYNOMIAL = 0x82f63b78;

/** Builds the lookup table for `plainCrc32c`. Entry `256 * n + byte` is the CRC of `byte` followed by `n` zeros. */
function makeTable(): Int32Array {
  const table = new Int32Array(8 * 256);
  for (let byte = 0; byte < 256; byte++) {
    let crc = byte;
    for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? POLYNOMIAL : 0);
    table[byte] = crc;
  }
  for (let at = 256; at < table.length; at++) table[at] = (table[at - 256]! >>> 8) ^ table[table[at - 256]! & 0xff]!;
  return table;
}

let crcTable: Int32Array | undefined;

/** Computes CRC32C in JavaScript, for a client without the addon. Processes eight bytes per step ("slicing by 8"). */
export function plainCrc32c(bytes: Uint8Array, start = 0, end = bytes.length): number {
  if (!(start >= 0 && start <= end && end <= bytes.length)) throw new RangeError('start and end must be within bytes');
  crcTable ??= makeTable();
  const table = crcTable;
  let crc = -1;
  let at = start;
  for (; at + 8 <= end; at += 8)
    crc =
      table[1792 + ((crc ^ bytes[at]!) & 0xff)]! ^
      table[1536 + (((crc >>> 8) ^ bytes[at + 1]!) & 0xff)]! ^
      table[1280 + (((crc >>> 16) ^ bytes[at + 2]!) & 0xff)]! ^
      table[1024 + ((crc >>> 24) ^ bytes[at + 3]!)]! ^
      table[768 + bytes[at + 4]!]! ^
      table[512 + bytes[at + 5]!]! ^
      table[256 + bytes[at + 6]!]! ^
      table[bytes[at + 7]!]!;
  for (; at < end; at++) crc = (crc >>> 8) ^ table[(crc ^ bytes[at]!) & 0xff]!;
  return ~crc >>> 0;
}

const BLOCK_BYTES = 4096;

function plainSumBlocks(data: Uint8Array, sums: Uint8Array): void {
  const view = new DataView(sums.buffer, sums.byteOffset, sums.length);
  for (let at = 0, start = 0; at < sums.length; at += 4, start += BLOCK_BYTES)
    view.setUint32(at, crc32c(data, start, Math.min(start + BLOCK_BYTES, data.length)), true);
}

// The function is taken now, because the guards of a state machine and a test's fake timers replace it later.
const monotonicNanos = process.hrtime.bigint;

/** Returns the CRC32C checksum of `bytes[start, end)`, by default of all bytes, as an unsigned 32-bit number. */
export let crc32c = (bytes: Uint8Array, start?: number, end?: number): number => plainCrc32c(bytes, start, end);

/** Writes the CRC32C of each 4 KiB of `data` into four bytes of `sums`. The last block may be shorter. */
export let sumBlocks: (data: Uint8Array, sums: Uint8Array) => void = plainSumBlocks;

/**
 * Returns the milliseconds since the machine booted, with fractions, including time spent suspended. The value never
 * decreases. Without the addon it omits suspended time. That is enough for a client, because only servers hold leases.
 */
export let bootMillis: () => number = () => Number(monotonicNanos()) / 1e6;

interface Native {
  readonly crc32c: typeof crc32c;
  readonly sumBlocks: typeof sumBlocks;
  readonly bootMillis: typeof bootMillis;
}

/** Replaces the functions of this file with those of the addon. Only addon.ts calls this. */
export function preferNative(native: Native): void {
  ({ crc32c, sumBlocks, bootMillis } = native);
}
