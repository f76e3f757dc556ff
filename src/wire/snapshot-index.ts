/**
 * The index of a snapshot that is stored in chunks.
 *
 * A snapshot is a sequence of pieces (snapshot-format.ts), and most pieces of a large state are the same as in the
 * previous snapshot. To store them only once, a worker packs new pieces into *chunks*. A chunk is an immutable blob of
 * some MiB that consists of whole pieces, with nothing between them. The snapshot's own blob is then only an index,
 * which says for each piece where its bytes lie and what their hash is. The manifest (snapshot.ts) lists the chunks, so
 * that scribes and the archive can keep them without reading the index.
 *
 * The index is a `u8` version, followed by one entry for each piece, in the order of the pieces:
 * - A piece in a chunk: `u16` position of the chunk in the manifest, `u32` length, `u32` offset, 32 bytes of SHA-256.
 * - A piece in the index itself: the `u16` INLINE, `u32` length, and the bytes. The digest of the index covers them.
 *
 * Do not confuse these pieces with those of blob.ts, which are the units in which any blob travels.
 */
import { hash } from 'node:crypto';
import { asBuffer } from '../base/bytes.ts';
import { ScriptoriumError } from '../base/errors.ts';
import { ByteReader } from './byte-reader.ts';
import type { ByteWriter } from './byte-writer.ts';
import type { Chunk } from './snapshot.ts';

const VERSION = 1;
const INLINE = 0xffff;
const PIECE_HASH_BYTES = 32;

/** The SHA-256 of a piece, as a string of 32 one-byte characters. Such a string is a cheap key for a `Map`. */
export type PieceHash = string;

/** A piece for a new snapshot. `bytes` may be null only if the scribes have the piece (`SnapshotWriter.reusable`). */
export interface SnapshotPiece {
  readonly hash: PieceHash;
  readonly bytes: Uint8Array | null;
}

/** Where a piece lies. `chunk` is a position in a list of chunks, and the other fields are in bytes. */
export interface PiecePlace {
  readonly hash: PieceHash;
  readonly chunk: number;
  readonly offset: number;
  readonly length: number;
}

/** The place of a piece in a chunk, or the bytes of a piece that lies in the index itself. */
export type IndexEntry = PiecePlace | Uint8Array;

export const hashOfPiece = (bytes: Uint8Array): PieceHash => hash('sha256', bytes, 'binary');

/** Joins hashes in a buffer of their own, which can be transferred to another thread. */
export function packHashes(hashes: readonly PieceHash[]): Uint8Array<ArrayBuffer> {
  const packed = Buffer.allocUnsafeSlow(PIECE_HASH_BYTES * hashes.length);
  packed.write(hashes.join(''), 'latin1');
  return packed;
}

export function unpackHashes(packed: Uint8Array): Set<PieceHash> {
  const bytes = asBuffer(packed);
  const hashes = new Set<PieceHash>();
  for (let at = 0; at < bytes.length; at += PIECE_HASH_BYTES)
    hashes.add(bytes.toString('latin1', at, at + PIECE_HASH_BYTES));
  return hashes;
}

export const beginIndex = (writer: ByteWriter): void => writer.u8(VERSION);

const hashBytes = Buffer.alloc(PIECE_HASH_BYTES);

export function writeEntry(writer: ByteWriter, entry: IndexEntry): void {
  if (!('hash' in entry)) {
    writer.u16(INLINE);
    writer.u32(entry.length);
    writer.raw(entry);
    return;
  }
  writer.u16(entry.chunk);
  writer.u32(entry.length);
  writer.u32(entry.offset);
  hashBytes.write(entry.hash, 'latin1');
  writer.raw(hashBytes);
}

/** Yields the entries of an index. Throws BAD_SNAPSHOT if it is malformed, or if a piece lies outside of `chunks`. */
export function* entriesOf(index: Uint8Array, chunks: readonly Pick<Chunk, 'bytes'>[]): Generator<IndexEntry, void> {
  const bytes = asBuffer(index);
  if (bytes[0] !== VERSION) throw badIndex(`it has format ${bytes[0]}, and this program reads ${VERSION}`);
  const reader = new ByteReader(bytes, 1);
  while (!reader.isAtEnd) {
    let entry: IndexEntry;
    try {
      entry = readEntry(reader, bytes);
    } catch {
      throw badIndex('it ends in the middle of an entry');
    }
    if ('hash' in entry && (entry.length === 0 || entry.offset + entry.length > (chunks[entry.chunk]?.bytes ?? 0)))
      throw badIndex('it names bytes that no chunk has');
    yield entry;
  }
}

function readEntry(reader: ByteReader, index: Buffer): IndexEntry {
  const chunk = reader.u16();
  const length = reader.u32();
  if (chunk === INLINE) return reader.raw(length);
  const offset = reader.u32();
  const at = reader.skip(PIECE_HASH_BYTES);
  return { hash: index.toString('latin1', at, at + PIECE_HASH_BYTES), chunk, offset, length };
}

export const badIndex = (why: string): ScriptoriumError =>
  new ScriptoriumError('BAD_SNAPSHOT', `the index of the snapshot cannot be used: ${why}`);
