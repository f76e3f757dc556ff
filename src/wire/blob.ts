/**
 * How blobs are divided and checksummed for transfer. A blob is a sequence of 4 KiB blocks that scribes store beside
 * the log. It is either a data blob (data-blob.ts), or a snapshot or bundle (objects.ts). A block never changes, and
 * the last block is padded with zeros.
 *
 * Blobs are sent in *pieces*. An encoded piece is a run of blocks followed by the u32 CRC32C of each block. The
 * original writer computes these checksums, scribes store them, and the final reader verifies them, so they protect the
 * data from end to end.
 */

import { sumBlocks } from '../base/addon/portable.ts';
import { asBuffer, copyInto } from '../base/bytes.ts';
import { ScriptoriumError } from '../base/errors.ts';
import type { DataBlobRange } from '../core/types.ts';
import { u32At } from './byte-reader.ts';
import { ByteWriter, putU32 } from './byte-writer.ts';
import { custom, u64 } from './codec.ts';
import { HASH } from './fields.ts';

/** Scribes store, check and send data blobs in blocks of this size: 4 KiB. */
export const BLOB_BLOCK_BYTES = 4096;
export const SUM_BYTES = 4;
/** The most blocks in one piece, which makes 3 MiB. */
export const MAX_PIECE_BLOCKS = 768;
/**
 * The usual size of a piece when a blob is written or copied. It is small because the log's own messages and disk
 * writes have to wait behind each piece.
 */
export const STEP_BYTES = 128 * BLOB_BLOCK_BYTES;

/** The number of a data blob, or the hash of a snapshot, a bundle or a chunk. */
export type BlobId = number | string;
export const BLOB_ID = custom<BlobId>(
  (reader) => (reader.flag() ? HASH : u64).read(reader),
  (writer, id) => {
    writer.u8(Number(typeof id === 'string'));
    if (typeof id === 'string') HASH.write(writer, id);
    else writer.u64(id);
  },
);
export const describeBlob = (id: BlobId): string => `${typeof id === 'string' ? 'object' : 'data blob'} ${id}`;

/** Consecutive blocks of a blob. */
export interface BlockRange {
  readonly id: BlobId;
  readonly block: number;
  readonly blocks: number;
  /**
   * How many bytes at the end of the last block the reader does not need; 0 if absent. A data blob may end inside a
   * block, and may grow later. A scribe serves such a block only if its copy has all the bytes that are needed.
   */
  readonly unneededBytes?: number;
}

/** Whole blocks in `data`, and the u32 checksum of each block in `sums`. */
export interface Piece {
  readonly data: Uint8Array;
  readonly sums: Uint8Array;
}
export type Pieces = AsyncIterable<Piece> | Iterable<Piece>;

export const blocksIn = (bytes: number): number => Math.ceil(bytes / BLOB_BLOCK_BYTES);
/** Returns the blocks that hold the bytes of a blob from `start` up to `end`. */
export function blocksBetween(id: BlobId, start: number, end: number): BlockRange {
  const block = Math.floor(start / BLOB_BLOCK_BYTES);
  const unneededBytes = blocksIn(end) * BLOB_BLOCK_BYTES - end;
  // A snapshot or a bundle is stored with the padding of its last block.
  const isShort = typeof id === 'number' && unneededBytes > 0;
  return { id, block, blocks: blocksIn(end) - block, ...(isShort && { unneededBytes }) };
}
/** Returns the offset in the blob at which the bytes end that the reader of `range` needs. */
export const neededEndOf = ({ block, blocks, unneededBytes = 0 }: BlockRange): number =>
  (block + blocks) * BLOB_BLOCK_BYTES - unneededBytes;
export const pieceBytesOf = (blocks: number): number => blocks * (BLOB_BLOCK_BYTES + SUM_BYTES);
export const blocksOfAll = (ranges: readonly BlockRange[]): number => ranges.reduce((sum, it) => sum + it.blocks, 0);
export const sizeOf = (parts: readonly Uint8Array[]): number => parts.reduce((sum, { length }) => sum + length, 0);
export const encodePiece = ({ data, sums }: Piece): Uint8Array => Buffer.concat([data, sums]);

/**
 * Splits an encoded piece into views of its blocks and checksums, without verifying them. Throws CORRUPT if its length
 * does not match the number of `blocks`.
 */
export function pieceIn(bytes: Uint8Array, blocks = Math.ceil(bytes.length / pieceBytesOf(1))): Piece {
  if (bytes.length !== pieceBytesOf(blocks)) throw new ScriptoriumError('CORRUPT', 'a piece has the wrong length');
  return { data: bytes.subarray(0, blocks * BLOB_BLOCK_BYTES), sums: bytes.subarray(blocks * BLOB_BLOCK_BYTES) };
}

export const partOf = ({ data, sums }: Piece, block: number, blocks: number): Piece => ({
  data: data.subarray(block * BLOB_BLOCK_BYTES, (block + blocks) * BLOB_BLOCK_BYTES),
  sums: sums.subarray(block * SUM_BYTES, (block + blocks) * SUM_BYTES),
});

/** Computes the checksums of `data`, which must consist of whole blocks. The result refers to `data` without a copy. */
export function summed(data: Uint8Array): Piece {
  const sums = Buffer.allocUnsafe(SUM_BYTES * blocksIn(data.length));
  sumBlocks(data, sums);
  return { data, sums };
}

/** Throws CORRUPT unless each block matches its checksum. */
export function checked(piece: Piece, what: string): Piece {
  if (Buffer.compare(summed(piece.data).sums, piece.sums) === 0) return piece;
  throw new ScriptoriumError('CORRUPT', `a block of ${what} does not match its checksum`);
}

/** Treats `parts` as one sequence of bytes, and yields it as encoded pieces with at most `stepBytes` of data each. */
export function* encodePieces(
  parts: readonly Uint8Array[],
  stepBytes = STEP_BYTES,
  allocate: (bytes: number) => Uint8Array = Buffer.allocUnsafe,
): Generator<Uint8Array, void> {
  const fill = copierOf(parts);
  for (let left = sizeOf(parts); left > 0; left -= stepBytes) {
    const length = Math.min(left, stepBytes);
    const bytes = allocate(pieceBytesOf(blocksIn(length)));
    const { data, sums } = pieceIn(bytes);
    fill(data.fill(0, length).subarray(0, length));
    sumBlocks(data, sums);
    yield bytes;
  }
}

export function* piecesOf(bytes: Uint8Array): Generator<Piece, void> {
  for (const encoded of encodePieces([bytes])) yield pieceIn(encoded);
}

/**
 * XORs a salt into the checksums `sums`, in place. Call it once before storing them, and again to remove the salt. The
 * salt depends on the blob, the block's number and the cluster, so a block that is stored in the wrong place fails its
 * check.
 * @param block - The number of the block that the first checksum belongs to.
 */
export function toggleSalt(sums: Uint8Array, id: BlobId, block: number, clusterId: string): void {
  toggle(sums, saltOf(id, clusterId), block);
}

/** The salt of the data blob whose parts were summed last. Most batches go on with the data blob of the one before. */
let lastSalt = { dataBlob: -1, salt: 0 };

/**
 * Like `toggleSalt`, for the checksums in a batch of the log. They cover parts of 4 KiB from the byte `offset` of the
 * data blob on, which may lie inside a block. The salt lacks the cluster, because a restore copies the log to a cluster
 * with another id.
 */
export function toggleSaltOfParts(sums: Uint8Array, { dataBlob, offset }: Omit<DataBlobRange, 'length'>): void {
  if (lastSalt.dataBlob !== dataBlob) lastSalt = { dataBlob, salt: saltOf(dataBlob) };
  toggle(sums, lastSalt.salt ^ ((offset % BLOB_BLOCK_BYTES) << 16), Math.floor(offset / BLOB_BLOCK_BYTES));
}

function saltOf(id: BlobId, clusterId?: string): number {
  const name = new ByteWriter(64);
  BLOB_ID.write(name, id);
  if (clusterId !== undefined) name.hex128(clusterId);
  return name.checksum(0);
}

function toggle(sums: Uint8Array, salt: number, block: number): void {
  for (let at = 0; at < sums.length; at += SUM_BYTES)
    putU32(sums, at, u32At(sums, at) ^ salt ^ (block + at / SUM_BYTES));
}

/** Returns a function that fills a buffer with the next bytes of `parts`. */
export function copierOf(parts: readonly Uint8Array[]): (into: Uint8Array) => Uint8Array {
  let part = 0;
  let used = 0;
  return (into) => {
    for (let filled = 0; filled < into.length; ) {
      const taken = parts[part]!.subarray(used, used + into.length - filled);
      copyInto(asBuffer(into), filled, taken);
      filled += taken.length;
      used += taken.length;
      if (used === parts[part]!.length) {
        part = part + 1;
        used = 0;
      }
    }
    return into;
  };
}
