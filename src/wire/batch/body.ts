/**
 * The format of a batch of commands that has a *body*. The body consists of the commands' out-of-line values, such as
 * the records of appends, without padding. Only scribes get it. All that comes before the body is the batch's *head*,
 * and workers get the head alone, as a stub. After the header of envelope.ts, such a batch has:
 *
 *   56 u32 CRC32C of the rest of the head
 *   60 the body's place: u64 data blob id, u32 offset, u32 length
 *   76 u32 size of the entries
 *   80 the entries (entries.ts), the body, and a u32 checksum for each part of the body
 *
 * A part is 4 KiB, counted from the start of the body, and the last part may be shorter. So a reader can check a few
 * records without reading the whole body. A piece of a large value (bulk.ts) is summed in the same way.
 */
import { crc32c, sumBlocks } from '../../base/addon/addon.ts';
import type { DataBlobRange } from '../../core/types.ts';
import { blocksIn, SUM_BYTES, toggleSaltOfParts } from '../blob.ts';
import { u32At } from '../byte-reader.ts';
import { putU32 } from '../byte-writer.ts';
import { MAX_DATA_BLOB_BYTES } from '../data-blob.ts';
import { PLACE_BYTES, placeAt, putPlace } from './entries.ts';
import { BATCH_HEADER_BYTES, badBatch, KIND_OFFSET, KIND_WITH_BODY } from './envelope.ts';

const PLACE_OFFSET = BATCH_HEADER_BYTES + 4;
const ENTRIES_SIZE_OFFSET = PLACE_OFFSET + PLACE_BYTES;
export const HEAD_ENTRIES_OFFSET = ENTRIES_SIZE_OFFSET + 4;

/** True if the encoded batch has a body, or is the stub of such a batch. */
export const hasBody = (batch: Uint8Array): boolean => batch[KIND_OFFSET] === KIND_WITH_BODY;

export const headBytesOf = (batch: Uint8Array): number => HEAD_ENTRIES_OFFSET + u32At(batch, ENTRIES_SIZE_OFFSET);

/** Returns the size of a body of `length` bytes together with its checksums. */
export const summedBytesOf = (length: number): number => length + SUM_BYTES * blocksIn(length);

/** Writes the checksums of the parts of `body` into `sums`. `place` is where the body belongs. */
export function sumParts(body: Uint8Array, sums: Uint8Array, place: DataBlobRange): void {
  sumBlocks(body, sums);
  toggleSaltOfParts(sums, place);
}

/** Writes the fields between the header and the entries. `batch` already holds `entriesBytes` of entries. */
export function putHead(batch: Uint8Array, place: DataBlobRange, entriesBytes: number): void {
  putPlace(batch, PLACE_OFFSET, place);
  putU32(batch, ENTRIES_SIZE_OFFSET, entriesBytes);
  putU32(batch, BATCH_HEADER_BYTES, crc32c(batch, PLACE_OFFSET, HEAD_ENTRIES_OFFSET + entriesBytes));
}

/** Checks the head of a whole batch or of a stub, and returns the place of the body. Throws BAD_BATCH. */
export function readHead(batch: Uint8Array): DataBlobRange {
  const headBytes = batch.length < HEAD_ENTRIES_OFFSET ? Number.POSITIVE_INFINITY : headBytesOf(batch);
  if (headBytes > batch.length || u32At(batch, BATCH_HEADER_BYTES) !== crc32c(batch, PLACE_OFFSET, headBytes))
    throw badBatch('its head is damaged');
  const place = placeAt(batch, PLACE_OFFSET);
  const { dataBlob, offset, length } = place;
  const isSound =
    dataBlob > 0 &&
    Number.isSafeInteger(dataBlob) &&
    length > 0 &&
    offset + length <= MAX_DATA_BLOB_BYTES &&
    (batch.length === headBytes || batch.length === headBytes + summedBytesOf(length));
  if (!isSound) throw badBatch('the place in its head does not match its body');
  return place;
}
