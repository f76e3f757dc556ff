/**
 * Bulk batches hold what only scribes need: a part of a command's out-of-line value, or the plan of a data blob. Their one entry has a place, the
 * u32 CRC32C of that place, and the content. A *stub* is the same without the content, and is what all others get.
 *
 *    outOfLineValue  the place says where these blocks lie in which data blob; the content is a piece (blob.ts) with salted checksums.
 *                    With data blob 0 and no content, it only closes the open data blob.
 *    plan            the place has the id of the data blob and the length of the plan (data-blob-plan.ts), which is the content.
 */
import { crc32c } from '../../base/addon/addon.ts';
import type { BulkKind, DataBlobRange } from '../../core/types.ts';
import { BLOB_BLOCK_BYTES, pieceBytesOf } from '../blob.ts';
import { ByteReader, badFrame, u32At } from '../byte-reader.ts';
import { putU32 } from '../byte-writer.ts';
import { DATA_BLOB_RANGE, MAX_DATA_BLOB_BYTES } from '../data-blob.ts';
import { ENTRY_HEADER_BYTES, PLACE_BYTES, putPlace } from './entries.ts';

const CHECKSUM_OFFSET = ENTRY_HEADER_BYTES + PLACE_BYTES;
/** What the entry section of a bulk batch has before the content. */
export const BULK_HEAD_BYTES = CHECKSUM_OFFSET + 4;
/** An out-of-line value travels and is logged in pieces of this size. With its checksums and all headers, a piece stays below 1 MiB. */
export const OUT_OF_LINE_PIECE_BYTES = 255 * BLOB_BLOCK_BYTES;

/** The out-of-line value of a command, as encoded pieces of OUT_OF_LINE_PIECE_BYTES. */
export interface OutOfLineValue {
  readonly length: number;
  readonly pieces: readonly Uint8Array[];
}

/** `section` ends with the content. */
export function putBulkHead(section: Uint8Array, place: DataBlobRange): void {
  putU32(section, 0, section.length - ENTRY_HEADER_BYTES);
  putPlace(section, ENTRY_HEADER_BYTES, place);
  putU32(section, CHECKSUM_OFFSET, crc32c(section, ENTRY_HEADER_BYTES, CHECKSUM_OFFSET));
}

/** Throws BAD_FRAME unless this is the section of a bulk batch or of its stub. */
export function readBulkHead(kind: BulkKind, section: Uint8Array): DataBlobRange {
  const reader = new ByteReader(section, ENTRY_HEADER_BYTES);
  const place = DATA_BLOB_RANGE.read(reader);
  const { offset, length } = place;
  const isSound =
    reader.u32() === crc32c(section, ENTRY_HEADER_BYTES, CHECKSUM_OFFSET) &&
    u32At(section, 0) === section.length - ENTRY_HEADER_BYTES &&
    offset + length <= MAX_DATA_BLOB_BYTES &&
    (kind === 'plan' || (offset | length) % BLOB_BLOCK_BYTES === 0) &&
    [0, kind === 'plan' ? length : pieceBytesOf(length / BLOB_BLOCK_BYTES)].includes(section.length - BULK_HEAD_BYTES);
  if (!isSound) throw badFrame('its place is not that of its content');
  return place;
}
