/**
 * A read token lets a client read ranges of data blobs directly from a scribe, so that the data need not pass through a
 * worker. A worker creates the token, which lists the ranges and one message authentication code (MAC) per scribe. Each
 * MAC covers the ranges, and is computed with its scribe's key. A scribe checks its own MAC, and replies with a single
 * piece (see blob.ts) that contains all blocks that the ranges touch.
 */
import { createHmac } from 'node:crypto';
import { MAX_SCRIBES } from '../core/limits.ts';
import type { DataBlobRange } from '../core/types.ts';
import { blocksOfAll, MAX_PIECE_BLOCKS } from './blob.ts';
import { ByteReader } from './byte-reader.ts';
import { bytes, type Codec, list, struct, u8, u16, type ValueOf } from './codec.ts';
import { blocksTouchedBy, DATA_BLOB_RANGE, MAX_DATA_BLOB_BYTES } from './data-blob.ts';
import { ADDRESS } from './fields.ts';

const MAC_BYTES = 32;

export const blocksOf = (ranges: readonly DataBlobRange[]): number => blocksOfAll(ranges.map(blocksTouchedBy));

export const fitsReadToken = (ranges: readonly DataBlobRange[]): boolean =>
  ranges.length > 0 &&
  ranges.every(({ offset, length }) => length > 0 && offset + length <= MAX_DATA_BLOB_BYTES) &&
  blocksOf(ranges) <= MAX_PIECE_BLOCKS;

export const RANGES: Codec<readonly DataBlobRange[]> = list(u16, DATA_BLOB_RANGE, MAX_PIECE_BLOCKS).refuse(
  'ranges beyond the limits of a read token',
  (ranges) => !fitsReadToken(ranges),
);
export const MAC = bytes(u8).refuse('a MAC of the wrong length', ({ length }) => length !== MAC_BYTES);

/** A token may list up to 2 * MAX_SCRIBES scribes, because a membership change involves both old and new scribes. */
export const READ_TOKEN = struct({
  ranges: RANGES,
  scribes: list(u8, struct({ address: ADDRESS, mac: MAC }), 2 * MAX_SCRIBES),
});

export type ReadToken = ValueOf<typeof READ_TOKEN>;

/** Returns how many ranges an encoded token has, without decoding the rest of the token. */
export const rangeCountOf = (readToken: Uint8Array): number => new ByteReader(readToken).u16();

export const macOf = (key: Uint8Array, encodedRanges: Uint8Array): Uint8Array =>
  createHmac('sha256', key).update(encodedRanges).digest();
