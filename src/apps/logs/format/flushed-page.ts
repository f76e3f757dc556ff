/**
 * Answers to a read of a named log whose records have been flushed to data blobs. Normally a read is answered with a
 * page: a head that describes the log, followed by records (see queries.ts). But the state machine cannot read data
 * blobs, so it answers with a `FlushedPage`, which lists the extents that hold the records. Its layout is:
 *
 *   MARK (eight bytes 0xff), the extents, u32 length of the head, the head, records from the log's tail (if any)
 *
 * The worker then does one of two things. Either it fetches the extents and builds the page, or it sends the client a
 * `ReadTokenPage`, which is a `FlushedPage` with read tokens after the MARK. With the tokens, the client fetches the
 * extents from the scribes itself.
 */

import { ScriptoriumError } from '../../../base/errors.ts';
import type { DataBlobRange } from '../../../core/types.ts';
import { ByteReader } from '../../../wire/byte-reader.ts';
import { ByteWriter } from '../../../wire/byte-writer.ts';
import * as codec from '../../../wire/codec.ts';
import { fillInTimes, lengthOf, recordTime } from './records.ts';
import { EXTENTS, type Extent } from './tiers.ts';

/**
 * The target size of a page. A page ends with the first record that makes it reach this size. That record may have up
 * to 2 MiB (PART_BYTES), so a page may have up to 3 MiB.
 */
export const PAGE_BYTES = 1024 * 1024;
/**
 * The most bytes of records that the read tokens of one answer cover. A client first requests PAGE_BYTES, and requests
 * more while its reads follow each other quickly.
 */
export const MAX_READ_TOKEN_BYTES = 64 * PAGE_BYTES;
/** A record above this size is "long". It is never put into a page, but fetched in parts of this size. */
export const PART_BYTES = 2 * PAGE_BYTES;
export const isLong = ({ count, bytes }: Extent): boolean => count === 1 && bytes > PART_BYTES;
/** The first bytes of an answer that lists extents. A page begins with its log's u64 id, which is never this high. */
const MARK = new Uint8Array(8).fill(0xff);

export interface FlushedPage {
  /** The extents for this page, followed by some more for reading ahead. */
  readonly extents: readonly Extent[];
  /**
   * The head of the page. Its last field is the index of the page's first record. Here that index is only a lower
   * bound: if the read asks for the records since a certain time, older records may still have to be skipped.
   */
  readonly head: Uint8Array;
  /** The in-memory records that follow the last extent. Empty if the page will end before them. */
  readonly tail: Uint8Array;
}

export function encodeFlushedPage(
  extents: readonly Extent[],
  head: Uint8Array,
  tail: Iterable<Uint8Array>,
): Uint8Array {
  const writer = new ByteWriter(256);
  writer.raw(MARK);
  EXTENTS.write(writer, extents);
  writer.u32(head.length);
  return Buffer.concat([writer.written(), head, ...tail]);
}

/** Whether the answer to a read lists extents, and so is not a finished page. */
export const namesExtents = (answer: Uint8Array): boolean => answer[MARK.length - 1] === 0xff;

/** Decodes the state machine's answer to a read. Returns null if the answer is a finished page. */
export function decodeFlushedPage(answer: Uint8Array): FlushedPage | null {
  if (!namesExtents(answer)) return null;
  const reader = new ByteReader(answer, MARK.length);
  return { extents: EXTENTS.read(reader), head: reader.raw(reader.u32()), tail: reader.rest() };
}

const { bytes, list, rest, struct, u8, u32 } = codec;

/**
 * The layout of a `ReadTokenPage` after the MARK. The read tokens cover the listed extents, in order. An extent that is
 * not in a data blob yet (IN_MEMORY in tiers.ts) needs no token, because it carries its bytes in its field `records`.
 */
const READ_TOKEN_PAGE = struct({ readTokens: list(u8, bytes(u32)), extents: EXTENTS, head: bytes(u32), tail: rest });
export type ReadTokenPage = codec.ValueOf<typeof READ_TOKEN_PAGE>;

export function encodeReadTokenPage(page: ReadTokenPage): Uint8Array {
  const writer = new ByteWriter(1024 + page.tail.length);
  writer.raw(MARK);
  READ_TOKEN_PAGE.write(writer, page);
  return writer.written();
}

/** Decodes a worker's answer to a read. Returns null if the answer is a finished page. */
export const decodeReadTokenPage = (answer: Uint8Array): ReadTokenPage | null =>
  namesExtents(answer) ? READ_TOKEN_PAGE.decode(answer.subarray(MARK.length)) : null;

/**
 * Returns the byte ranges to fetch for an extent. That is normally one range. An extent that is still in memory has its
 * bytes in `records`, and needs no range. A single record larger than PART_BYTES needs several.
 */
export function rangesOf(extent: Extent): DataBlobRange[] {
  const { dataBlob, offset, bytes, records } = extent;
  if (records !== undefined) return [];
  const step = isLong(extent) ? PART_BYTES : bytes;
  const ranges: DataBlobRange[] = [];
  for (let at = 0; at < bytes; at += step)
    ranges.push({ dataBlob, offset: offset + at, length: Math.min(step, bytes - at) });
  return ranges;
}

/**
 * Returns the `extent.count` records at the start of `bytes`. Records that were stored without a time get their time
 * filled in (see records.ts). Throws CORRUPT if the bytes do not match the extent.
 */
export const recordsOf = (extent: Extent, bytes: Uint8Array): Uint8Array =>
  fillInTimes(storedRecordsOf(extent, bytes), extent.oldestMillis);

/** Like `recordsOf`, but leaves the records as they were stored, so a record may have the time 0. */
export function storedRecordsOf(extent: Extent, bytes: Uint8Array): Uint8Array {
  const length = lengthOf(bytes, extent.count);
  if (length !== null && length > 0 && (recordTime(bytes, 0) || extent.oldestMillis) === extent.oldestMillis)
    return bytes.subarray(0, length);
  throw new ScriptoriumError(
    'CORRUPT',
    `data blob ${extent.dataBlob} does not contain the expected records at byte ${extent.offset}`,
  );
}
