/**
 * The format of bulk batches. A bulk batch carries large content that only scribes need: a piece of an out-of-line value
 * that does not travel in the body of its command's batch (body.ts). Other readers of the log get a *stub*, which is the same batch without the content.
 *
 * The batch has one entry with three parts:
 * - a *place*: u64 data blob id, u32 offset, u32 length;
 * - the u32 CRC32C of the place;
 * - the content.
 *
 * The batch has the kind `outOfLineValue`. Its content is a piece, which is a run of 4 KiB blocks and their checksums.
 * The place says where the blocks belong, and in which data blob. Each block's checksum is XORed with a salt that
 * depends on the block's position (`toggleSaltOfParts` in blob.ts).
 *
 * An `outOfLineValue` batch with the data blob id 0 and no content is special. It closes the data blob that currently
 * receives out-of-line values.
 */
import { crc32c } from '../../base/addon/addon.ts';
import { assert } from '../../core/assert.ts';
import type { DataBlobRange } from '../../core/types.ts';
import { BLOB_BLOCK_BYTES, pieceBytesOf } from '../blob.ts';
import { ByteReader, badFrame, u32At } from '../byte-reader.ts';
import { putU32 } from '../byte-writer.ts';
import { DATA_BLOB_RANGE, MAX_DATA_BLOB_BYTES } from '../data-blob.ts';
import { ENTRY_HEADER_BYTES, PLACE_BYTES, putPlace } from './entries.ts';

const CHECKSUM_OFFSET = ENTRY_HEADER_BYTES + PLACE_BYTES;
/** Bytes in the section of a bulk batch before the content: the entry's length, the place and its checksum. */
export const BULK_HEAD_BYTES = CHECKSUM_OFFSET + 4;
/**
 * An out-of-line value above this size is sent and logged in pieces of this size. With its checksums and headers, a
 * piece stays below 1 MiB.
 */
export const OUT_OF_LINE_PIECE_BYTES = 255 * BLOB_BLOCK_BYTES;

/** Writes the entry's length, the place and its checksum at the start of `section`, which already holds the content. */
export function putBulkHead(section: Uint8Array, place: DataBlobRange): void {
  assert(section.length >= BULK_HEAD_BYTES, 'a bulk section has room for its head');
  putU32(section, 0, section.length - ENTRY_HEADER_BYTES);
  putPlace(section, ENTRY_HEADER_BYTES, place);
  putU32(section, CHECKSUM_OFFSET, crc32c(section, ENTRY_HEADER_BYTES, CHECKSUM_OFFSET));
}

/** Decodes the `place` field from the section of a bulk batch or a stub. Throws BAD_FRAME for a malformed section. */
export function readBulkHead(section: Uint8Array): DataBlobRange {
  const reader = new ByteReader(section, ENTRY_HEADER_BYTES);
  const place = DATA_BLOB_RANGE.read(reader);
  const { offset, length } = place;
  const isSound =
    reader.u32() === crc32c(section, ENTRY_HEADER_BYTES, CHECKSUM_OFFSET) &&
    u32At(section, 0) === section.length - ENTRY_HEADER_BYTES &&
    offset + length <= MAX_DATA_BLOB_BYTES &&
    length % BLOB_BLOCK_BYTES === 0 &&
    [0, pieceBytesOf(length / BLOB_BLOCK_BYTES)].includes(section.length - BULK_HEAD_BYTES);
  if (!isSound) throw badFrame('the place in a bulk batch does not match its content');
  return place;
}
