/**
 * A pack is an immutable string of bytes, named by a number that the log gives out once. It is checked in blocks, and travels
 * in pieces of whole blocks. The writer's checksums are stored as they are and checked by the reader, so they cover the whole way.
 *
 *    a piece: u32 size of the pack; u32 first block; u32 number of blocks; u32 checksum of each block; the blocks
 */

import { crc32c } from '../base/addon/addon.ts';
import { ScriptoriumError } from '../base/errors.ts';
import { u32At } from './byte-reader.ts';
import { ByteWriter, putU32 } from './byte-writer.ts';
import { type Codec, list, struct, u32, u64 } from './codec.ts';

export const PACK_BLOCK_BYTES = 16 * 1024;
export const MAX_PACK_BYTES = 64 * 1024 * 1024;
export const MAX_PIECE_BLOCKS = 128;
/** A list of so many, with a catalog, still fits one frame. */
export const MAX_PACKS = 2 ** 18;
const PIECE_HEAD_BYTES = 12;
export const SUM_BYTES = 4;
export const MAX_PIECE_BYTES = PIECE_HEAD_BYTES + MAX_PIECE_BLOCKS * (SUM_BYTES + PACK_BLOCK_BYTES);
/** A writer's pieces are smaller than the limit, since the log's own messages wait behind each. */
const WRITTEN_PIECE_BYTES = 32 * PACK_BLOCK_BYTES;

export interface PackName {
  readonly clusterId: string;
  readonly id: number;
}

/** The committed truth as of log index `index`: a pack up to `through` that is not in `live` is never needed again. */
export interface PackCatalog {
  readonly index: number;
  readonly through: number;
  readonly live: readonly number[];
}

export const PACK_IDS = list(u32, u64, MAX_PACKS);
export const PACK_CATALOG: Codec<PackCatalog> = struct({ index: u64, through: u64, live: PACK_IDS });
export const NO_CATALOG: PackCatalog = { index: 0, through: 0, live: [] };

export function deadBy({ through, live }: PackCatalog): (id: number) => boolean {
  const kept = new Set(live);
  return (id) => id <= through && !kept.has(id);
}

/** A checked piece, as views of its bytes. */
export interface Piece {
  /** Of the whole pack. */
  readonly size: number;
  /** Where `data` begins in the pack. */
  readonly offset: number;
  readonly sums: Uint8Array;
  readonly data: Uint8Array;
}

/** A whole pack, wherever it comes from. */
export interface PackSource extends PackName {
  readonly size: number;
  pieces(): AsyncIterable<Piece>;
}

/** Told after each pack how many bytes of all are done. */
export type PackProgress = (doneBytes: number, totalBytes: number) => void;

export function* withProgress<Pack extends { readonly size: number }>(
  packs: readonly Pack[],
  progress?: PackProgress,
): Generator<Pack, void> {
  const totalBytes = packs.reduce((sum, { size }) => sum + size, 0);
  let doneBytes = 0;
  for (const pack of packs) {
    yield pack;
    doneBytes += pack.size;
    progress?.(doneBytes, totalBytes);
  }
}

export const blocksIn = (bytes: number): number => Math.ceil(bytes / PACK_BLOCK_BYTES);

/** Ties checksums to their pack, so that a block in another's place, or in a file that was cut, does not pass. */
function saltOf({ clusterId, id }: PackName, size: number): number {
  const writer = new ByteWriter(28);
  writer.hex128(clusterId);
  writer.u64(id);
  writer.u32(size);
  return writer.checksum(0);
}

function sumOf(salt: number, first: number, data: Uint8Array, block: number): number {
  const start = block * PACK_BLOCK_BYTES;
  return (crc32c(data, start, Math.min(data.length, start + PACK_BLOCK_BYTES)) ^ salt ^ (first + block)) >>> 0;
}

/** A piece whose `sums` and `data` are still to be filled in. It ends with the pack. `allocate` gets its length, and where `data` begins. */
export function blankPiece(
  size: number,
  first: number,
  blocks: number,
  allocate: (length: number, dataStart: number) => Uint8Array = (length) => Buffer.allocUnsafe(length),
): Piece & { bytes: Uint8Array } {
  const offset = first * PACK_BLOCK_BYTES;
  const length = Math.min(blocks * PACK_BLOCK_BYTES, size - offset);
  const start = PIECE_HEAD_BYTES + SUM_BYTES * blocksIn(length);
  const bytes = allocate(start + length, start);
  putU32(bytes, 0, size);
  putU32(bytes, 4, first);
  putU32(bytes, 8, blocksIn(length));
  return { size, offset, sums: bytes.subarray(PIECE_HEAD_BYTES, start), data: bytes.subarray(start), bytes };
}

/** Cuts a pack into pieces. The bytes of `parts`, one after the other, are the pack. */
export function* piecesOf(name: PackName, parts: readonly Uint8Array[]): Generator<Uint8Array, void> {
  const size = sizeOf(parts);
  const salt = saltOf(name, size);
  const fill = copierOf(parts);
  for (let offset = 0; offset < size; offset += WRITTEN_PIECE_BYTES) {
    const first = offset / PACK_BLOCK_BYTES;
    const { sums, data, bytes } = blankPiece(size, first, blocksIn(WRITTEN_PIECE_BYTES));
    fill(data);
    putSums(sums, salt, first, data);
    yield bytes;
  }
}

/** The pieces of a pack that lies in one buffer. Their `data` are views of it. */
export function* piecesIn(name: PackName, pack: Uint8Array): Generator<Piece, void> {
  const salt = saltOf(name, pack.length);
  for (let offset = 0; offset < pack.length; offset += WRITTEN_PIECE_BYTES) {
    const data = pack.subarray(offset, offset + WRITTEN_PIECE_BYTES);
    const sums = Buffer.allocUnsafe(SUM_BYTES * blocksIn(data.length));
    putSums(sums, salt, offset / PACK_BLOCK_BYTES, data);
    yield { size: pack.length, offset, sums, data };
  }
}

function putSums(sums: Uint8Array, salt: number, first: number, data: Uint8Array): void {
  for (let block = 0; block < blocksIn(data.length); block++)
    putU32(sums, SUM_BYTES * block, sumOf(salt, first, data, block));
}

/** The pieces of a pack, with the checksums that it has in another cluster. A block that did not match still does not. */
export async function* withSumsOf(clusterId: string, pack: PackSource): AsyncGenerator<Piece, void> {
  for await (const piece of pack.pieces()) {
    const change = saltOf(pack, piece.size) ^ saltOf({ clusterId, id: pack.id }, piece.size);
    const sums = Buffer.alloc(piece.sums.length);
    for (let at = 0; at < sums.length; at += SUM_BYTES) putU32(sums, at, u32At(piece.sums, at) ^ change);
    yield { ...piece, sums };
  }
}

/** Stands for a block of which no good copy is left: zeros, with a checksum that does not match. */
export function lostBlock(name: PackName, size: number, block: number): Piece {
  const piece = blankPiece(size, block, 1);
  putU32(piece.sums, 0, ~sumOf(saltOf(name, size), block, piece.data.fill(0), 0));
  return piece;
}

export function encodePiece({ size, offset, sums, data }: Piece): Uint8Array {
  const piece = blankPiece(size, offset / PACK_BLOCK_BYTES, blocksIn(data.length));
  piece.sums.set(sums);
  piece.data.set(data);
  return piece.bytes;
}

export const sizeOf = (parts: readonly Uint8Array[]): number => parts.reduce((sum, { length }) => sum + length, 0);

/** Throws CORRUPT unless the bytes are a piece of this pack. */
export function checkPiece(name: PackName, bytes: Uint8Array): Piece {
  const [size, first, blocks] = [u32At(bytes, 0), u32At(bytes, 4), u32At(bytes, 8)];
  const offset = first * PACK_BLOCK_BYTES;
  const start = PIECE_HEAD_BYTES + SUM_BYTES * blocks;
  const length = Math.min(blocks * PACK_BLOCK_BYTES, size - offset);
  if (size > MAX_PACK_BYTES || length <= 0 || blocksIn(length) !== blocks || bytes.length !== start + length)
    throw new ScriptoriumError('CORRUPT', `a piece of pack ${name.id} is malformed`);
  const piece = { size, offset, sums: bytes.subarray(PIECE_HEAD_BYTES, start), data: bytes.subarray(start) };
  checkBlocks(name, piece);
  return piece;
}

/** Throws CORRUPT unless each block matches its checksum. */
export function checkBlocks(name: PackName, { size, offset, sums, data }: Piece): void {
  const [salt, first] = [saltOf(name, size), offset / PACK_BLOCK_BYTES];
  for (let block = 0; block < blocksIn(data.length); block++)
    if (u32At(sums, SUM_BYTES * block) !== sumOf(salt, first, data, block))
      throw new ScriptoriumError('CORRUPT', `block ${first + block} of pack ${name.id} does not match its checksum`);
}

/** Returns a function that fills a buffer with the next bytes of `parts`. */
export function copierOf(parts: readonly Uint8Array[]): (into: Uint8Array) => Uint8Array {
  let [part, used] = [0, 0];
  return (into) => {
    for (let filled = 0; filled < into.length; ) {
      const taken = parts[part]!.subarray(used, used + into.length - filled);
      into.set(taken, filled);
      filled += taken.length;
      used += taken.length;
      if (used === parts[part]!.length) [part, used] = [part + 1, 0];
    }
    return into;
  };
}
