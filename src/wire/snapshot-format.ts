/**
 * Encodes and decodes snapshots. A snapshot is a sequence of pieces, which are byte arrays, for example those that a
 * state machine's `snapshot` method yields.
 *
 * The encoding has two layers:
 * 1. The data is a `u8` version, then each piece as a `u32` length (little-endian) and its bytes, then the `u32` END.
 * 2. The data is cut into blocks. Each block ends with a CRC32 of all data so far, so that missing, reordered and
 *    damaged blocks are noticed. With its CRC32, a block has BLOCK_BYTES bytes. Only the last block may be shorter.
 */
import { types } from 'node:util';
import { crc32 } from 'node:zlib';
import { u32At } from './byte-reader.ts';

export const BLOCK_BYTES = 256 * 1024;
const VERSION = 2;
const LENGTH_BYTES = 4;
const CHECKSUM_BYTES = 4;
const MAX_PIECE_BYTES = 1024 * 1024 * 1024;
const END = 0xffff_ffff;
const NO_BYTES = new Uint8Array(0);
const DATA_BYTES = BLOCK_BYTES - CHECKSUM_BYTES;

/**
 * Encodes pieces as blocks. Each piece is copied before the next is requested, so `pieces` may reuse one buffer. Every
 * block has its own buffer, so the caller may keep it.
 */
export function* encodeBlocks(pieces: Iterable<Uint8Array>): Generator<Uint8Array<ArrayBuffer>, void> {
  const encoder = new BlockEncoder();
  for (const piece of pieces) yield* encoder.add(piece);
  yield* encoder.end();
}

/** Returns the number and the total size of the blocks for `pieces` pieces that have `pieceBytes` bytes together. */
export function encodedSizeOf(pieces: number, pieceBytes: number): { blocks: number; bytes: number } {
  const dataBytes = 1 + pieceBytes + LENGTH_BYTES * (pieces + 1);
  const blocks = Math.ceil(dataBytes / DATA_BYTES);
  return { blocks, bytes: dataBytes + CHECKSUM_BYTES * blocks };
}

/** Throws unless `piece` can be a piece of a snapshot. */
export function checkPiece(piece: Uint8Array): void {
  if (!types.isUint8Array(piece)) throw new Error('a piece of the snapshot is not a Uint8Array');
  if (piece.byteLength > MAX_PIECE_BYTES)
    throw new Error(`a piece has ${piece.byteLength} bytes; the limit is ${MAX_PIECE_BYTES}`);
}

/** Like `encodeBlocks`, for pieces that arrive over time. The caller must take all blocks that each call yields. */
export class BlockEncoder {
  readonly #writer = new BlockWriter();
  readonly #length = Buffer.alloc(LENGTH_BYTES);
  #pieces = 0;
  #pieceBytes = 0;

  constructor() {
    this.#writer.add(Uint8Array.of(VERSION), 0);
  }

  /** The size that all blocks will have together if no further piece is added. */
  get totalBytes(): number {
    return encodedSizeOf(this.#pieces, this.#pieceBytes).bytes;
  }

  /** Yields the blocks that this piece fills. */
  *add(piece: Uint8Array): Generator<Uint8Array<ArrayBuffer>, void> {
    checkPiece(piece);
    const writer = this.#writer;
    const length = this.#length;
    this.#pieces++;
    this.#pieceBytes += piece.byteLength;
    length.writeUInt32LE(piece.byteLength);
    for (let done = writer.add(length, 0); done < LENGTH_BYTES; done += writer.add(length, done)) yield writer.take();
    for (let done = writer.add(piece, 0); done < piece.byteLength; done += writer.add(piece, done)) yield writer.take();
  }

  /** Yields the remaining blocks. */
  *end(): Generator<Uint8Array<ArrayBuffer>, void> {
    const writer = this.#writer;
    const end = this.#length;
    end.writeUInt32LE(END);
    for (let done = writer.add(end, 0); done < LENGTH_BYTES; done += writer.add(end, done)) yield writer.take();
    yield writer.take();
  }
}

class BlockWriter {
  #block = Buffer.allocUnsafeSlow(BLOCK_BYTES);
  #end = 0;
  #checksum = 0;

  /** Copies as many of the bytes from `start` on as fit into the current block. Returns how many were copied. */
  add(bytes: Uint8Array, start: number): number {
    const count = Math.min(bytes.byteLength - start, DATA_BYTES - this.#end);
    this.#block.set(count === bytes.byteLength ? bytes : bytes.subarray(start, start + count), this.#end);
    this.#end += count;
    return count;
  }

  take(): Uint8Array<ArrayBuffer> {
    const block = this.#block;
    const end = this.#end;
    this.#checksum = crc32(block.subarray(0, end), this.#checksum);
    block.writeUInt32LE(this.#checksum, end);
    this.#block = Buffer.allocUnsafeSlow(BLOCK_BYTES);
    this.#end = 0;
    return block.subarray(0, end + CHECKSUM_BYTES);
  }
}

/** Decodes pieces from blocks. Checks each block before using it. Allocates a piece only once all of it has arrived. */
export class PieceReader {
  readonly #blocks: Iterator<Uint8Array>;
  /** The current block without its checksum. */
  #block: Uint8Array = NO_BYTES;
  #offset = 0;
  #checksum = 0;
  #isAtEnd = false;

  constructor(blocks: Iterable<Uint8Array>) {
    this.#blocks = blocks[Symbol.iterator]();
    const version = this.#take(1)[0];
    if (version !== VERSION) throw new Error(`the snapshot has format ${version}; this program reads ${VERSION}`);
  }

  /** Returns the next piece, or null after the last one. */
  next(): Uint8Array | null {
    if (this.#isAtEnd) return null;
    const length = u32At(this.#take(LENGTH_BYTES), 0);
    this.#isAtEnd = length === END;
    if (this.#isAtEnd) return null;
    if (length > MAX_PIECE_BYTES) throw damaged('a piece is too long');
    return this.#take(length);
  }

  *rest(): Generator<Uint8Array, void> {
    for (let piece = this.next(); piece !== null; piece = this.next()) yield piece;
  }

  /** Throws if a piece is still unread, or if any bytes follow the end marker. */
  end(): void {
    if (this.next() !== null) throw new Error('a piece of the snapshot was not read');
    if (this.#offset < this.#block.length || this.#blocks.next().done !== true) throw damaged('bytes follow its end');
  }

  #take(length: number): Uint8Array {
    const start = this.#offset;
    if (length <= this.#block.length - start) {
      this.#offset += length;
      return this.#block.subarray(start, this.#offset);
    }
    const parts: Uint8Array[] = [];
    for (let missing = length; missing > 0; ) {
      if (this.#offset === this.#block.length) this.#nextBlock();
      const part = this.#block.subarray(this.#offset, this.#offset + missing);
      parts.push(part);
      this.#offset += part.length;
      missing -= part.length;
    }
    const joined = new Uint8Array(length);
    let end = 0;
    for (const part of parts) {
      joined.set(part, end);
      end += part.length;
    }
    return joined;
  }

  #nextBlock(): void {
    const { done, value } = this.#blocks.next();
    if (done === true) throw damaged('it ends too early');
    const end = value.length - CHECKSUM_BYTES;
    if (end <= 0 || value.length > BLOCK_BYTES) throw damaged(`a block has ${value.length} bytes`);
    this.#block = new Uint8Array(value.buffer, value.byteOffset, end);
    this.#offset = 0;
    this.#checksum = crc32(this.#block, this.#checksum);
    if (this.#checksum !== u32At(value, end)) throw damaged('a checksum does not match');
  }
}

const damaged = (why: string): Error => new Error(`the snapshot is damaged: ${why}`);
