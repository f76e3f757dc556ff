/** HdrHistogram's compressed format V2, for whole numbers from 1 with three significant digits: the count of each bucket. */
import { deflateSync, inflateSync } from 'node:zlib';

const COMPRESSED_COOKIE = 0x1c849314;
const COOKIE = 0x1c849313;
const OUTER_HEADER_BYTES = 8;
const HEADER_BYTES = 40;
const MAX_COUNT_BYTES = 9;
const DIGITS = 3;

/** Returns base64. Each count is a ZigZag varint, and a negative one stands for so many empty buckets. */
export function encodeCounts(counts: Float64Array, highest: number): string {
  const bytes: number[] = [];
  const put = (value: number): void => {
    let rest = value < 0 ? -2 * value - 1 : 2 * value;
    for (; rest >= 0x80; rest = Math.floor(rest / 0x80)) bytes.push(0x80 + (rest % 0x80));
    bytes.push(rest);
  };
  let next = 0;
  for (let bucket = 0; bucket < counts.length; bucket += 1) {
    if (counts[bucket] === 0) continue;
    if (bucket > next) put(next - bucket);
    put(counts[bucket]!);
    next = bucket + 1;
  }
  const header = Buffer.alloc(HEADER_BYTES);
  header.writeUInt32BE(COOKIE, 0);
  header.writeUInt32BE(bytes.length, 4);
  header.writeUInt32BE(DIGITS, 12);
  header.writeBigUInt64BE(1n, 16); // the lowest value
  header.writeBigUInt64BE(BigInt(highest), 24);
  header.writeDoubleBE(1, 32); // the factor of all values
  const whole = Buffer.concat([
    Buffer.alloc(OUTER_HEADER_BYTES),
    deflateSync(Buffer.concat([header, Buffer.from(bytes)])),
  ]);
  whole.writeUInt32BE(COMPRESSED_COOKIE, 0);
  whole.writeUInt32BE(whole.length - OUTER_HEADER_BYTES, 4);
  return whole.toString('base64');
}

/** Returns the buckets that are not empty, in order. Throws unless it is such a histogram, of at most so many buckets. */
export function decodeCounts(encoded: string, buckets: number): { readonly bucket: number; readonly count: number }[] {
  const whole = Buffer.from(encoded, 'base64');
  const bytes = inflateSync(whole.subarray(OUTER_HEADER_BYTES), {
    maxOutputLength: HEADER_BYTES + buckets * MAX_COUNT_BYTES,
  });
  const isKnown =
    bytes.readUInt32BE(0) === COOKIE && bytes.readUInt32BE(12) === DIGITS && bytes.readBigUInt64BE(16) === 1n;
  const counts = [];
  let [bucket, value, weight] = [0, 0, 1];
  for (const byte of bytes.subarray(HEADER_BYTES)) {
    value += (byte % 0x80) * weight;
    weight *= 0x80;
    if (byte >= 0x80) continue;
    if (!Number.isSafeInteger(value)) break;
    const isGap = value % 2 === 1;
    if (!isGap && value > 0) counts.push({ bucket, count: value / 2 });
    [bucket, value, weight] = [bucket + (isGap ? (value + 1) / 2 : 1), 0, 1];
  }
  if (!isKnown || weight !== 1 || bucket > buckets) throw new TypeError('this histogram cannot be read');
  return counts;
}
