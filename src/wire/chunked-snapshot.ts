/**
 * Reads a snapshot that is stored in chunks (snapshot-index.ts), from the scribes, from stopped disks or from an
 * archive. The result is the same stream of blocks as if the snapshot had been stored as one blob.
 *
 * After many snapshots, neighbouring pieces lie in different chunks. One request for each piece would be slow, and
 * loading whole chunks would need memory for the whole state. But within one chunk, the pieces still lie in the order
 * of the snapshot, with gaps where pieces have died. So the reader follows all chunks side by side. It joins nearby
 * pieces of a chunk into one range, requests the next ranges ahead of time, and forgets a range after its last piece.
 */
import { createHash } from 'node:crypto';
import { nextTurn } from '../base/clock.ts';
import { isScriptoriumError } from '../base/errors.ts';
import { WrongHash } from './checked-blocks.ts';
import type { Chunk, Snapshot } from './snapshot.ts';
import { BlockEncoder } from './snapshot-format.ts';
import {
  badIndex,
  entriesOf,
  hashOfPiece,
  type IndexEntry,
  type PieceHash,
  type PiecePlace,
} from './snapshot-index.ts';

/** Reads `length` bytes of a chunk, from the byte `offset` on. */
export type ReadRange = (chunk: Chunk, offset: number, length: number) => Promise<Uint8Array>;

/** A place from which chunks can be read. */
export interface ChunkSource {
  readonly read: ReadRange;
  /** Reads from each single copy. If a piece from `read` does not match its hash, these are tried in turn. */
  readonly copies: readonly ReadRange[];
  /** The size up to which nearby pieces are fetched by one request. */
  readonly rangeBytes: number;
}

/** A range includes dead pieces of up to this size in a row, because skipping them would cost another request. */
const MAX_GAP_BYTES = 128 * 1024;
/** The pieces of one range are at most this far apart in the snapshot. That bounds the memory for unfinished ranges. */
const MAX_SPAN_BYTES = 32 * 1024 * 1024;
/** How far the reader requests ahead: this many ranges, or this multiple of `ChunkSource.rangeBytes`. */
const AHEAD = { ranges: 64, rangeSizes: 8 };
/** A worker reads and writes snapshots beside its clients. So loops yield to the event loop after this much work. */
export const SLICE = { entries: 4096, bytes: 1024 * 1024 };

/** Bytes of one chunk that are fetched by one request. */
interface Range {
  readonly chunk: Chunk;
  readonly start: number;
  end: number;
  /** The total size of the snapshot's pieces before the range's first piece. */
  readonly position: number;
  /** The number of pieces that are still to be taken from this range. */
  pieces: number;
  reading: Promise<Uint8Array> | null;
  bytes: Uint8Array | null;
}

/**
 * Yields the blocks of a chunked snapshot. Each piece is compared with its hash before any of its bytes is yielded.
 * Throws CORRUPT if no copy of a piece is good, BAD_SNAPSHOT if the index is malformed, or an error of `source`.
 * @param index The snapshot's own blob, which the caller has compared with the manifest's digest.
 */
export async function* joinChunks(
  snapshot: Snapshot,
  index: Uint8Array,
  source: ChunkSource,
): AsyncGenerator<Uint8Array, void> {
  const chunks = snapshot.chunked?.chunks ?? [];
  const encoder = new BlockEncoder();
  for await (const pieces of readPieces(() => entriesOf(index, chunks), chunks, source))
    for (const piece of pieces) for (const block of encoder.add(piece)) yield block;
  if (encoder.totalBytes !== snapshot.bytes) throw badIndex('its pieces do not have the size that the manifest gives');
  yield* encoder.end();
}

/**
 * Yields the bytes of the given entries of an index, in order and a few at a time. Throws as `joinChunks` does.
 * @param entries Is called twice, and must give the same entries both times.
 * @param release Gets each result of `source.read` when all its pieces have been yielded, and the caller has asked for
 * more. If it reuses that memory, the caller must not keep the pieces.
 */
export async function* readPieces(
  entries: () => Iterable<IndexEntry>,
  chunks: readonly Chunk[],
  source: ChunkSource,
  release: (bytes: Uint8Array) => void = () => {},
): AsyncGenerator<readonly Uint8Array[], void> {
  const { ranges, rangeOfPiece } = await planRanges(entries(), chunks, source.rangeBytes);
  const ahead = { next: 0, ranges: 0, bytes: 0 };
  const requestAhead = (): void => {
    while (ahead.ranges < AHEAD.ranges && ahead.bytes < AHEAD.rangeSizes * source.rangeBytes) {
      const range = ranges[ahead.next];
      if (range === undefined) return;
      range.reading = source.read(range.chunk, range.start, range.end - range.start);
      range.reading.catch(() => {}); // The error is thrown when the range is awaited.
      ahead.next++;
      ahead.ranges++;
      ahead.bytes += range.end - range.start;
    }
  };
  requestAhead();
  const pieces: Uint8Array[] = [];
  /** The ranges whose last piece is in `pieces`. */
  const ended: Uint8Array[] = [];
  let piecesBytes = 0;
  let position = 0;
  for (const entry of entries()) {
    if ('hash' in entry) {
      const range = rangeOfPiece[position++]!;
      if (range.bytes === null) {
        range.bytes = await range.reading!;
        range.reading = null;
        ahead.ranges--;
        ahead.bytes -= range.end - range.start;
        requestAhead();
      }
      const piece = range.bytes.subarray(entry.offset - range.start, entry.offset - range.start + entry.length);
      if (--range.pieces === 0) {
        ended.push(range.bytes);
        range.bytes = null;
      }
      const hash = piece.length > SLICE.bytes ? await hashInSlices(piece) : hashOfPiece(piece);
      pieces.push(hash === entry.hash ? piece : await readFromCopies(range.chunk, entry, source));
    } else pieces.push(entry);
    piecesBytes += entry.length;
    if (piecesBytes < SLICE.bytes && pieces.length < SLICE.entries) continue;
    yield pieces.splice(0);
    for (const bytes of ended.splice(0)) release(bytes);
    piecesBytes = 0;
    await nextTurn();
  }
  yield pieces;
  for (const bytes of ended) release(bytes);
}

/** Returns the ranges to read, in the order in which they are first needed, and the range of each piece in a chunk. */
async function planRanges(entries: Iterable<IndexEntry>, chunks: readonly Chunk[], maxBytes: number) {
  const ranges: Range[] = [];
  const rangeOfPiece: Range[] = [];
  const lastOfChunk = new Map<number, Range>();
  let position = 0;
  let count = 0;
  for (const entry of entries) {
    if (++count % SLICE.entries === 0) await nextTurn();
    if (!('hash' in entry)) continue;
    const { offset, length } = entry;
    let range = lastOfChunk.get(entry.chunk);
    if (
      range === undefined ||
      offset < range.start ||
      offset > range.end + MAX_GAP_BYTES ||
      offset + length > range.start + maxBytes ||
      position > range.position + MAX_SPAN_BYTES
    ) {
      const chunk = chunks[entry.chunk]!;
      range = { chunk, start: offset, end: offset, position, pieces: 0, reading: null, bytes: null };
      ranges.push(range);
      lastOfChunk.set(entry.chunk, range);
    }
    range.end = Math.max(range.end, offset + length);
    range.pieces++;
    rangeOfPiece.push(range);
    position += length;
  }
  return { ranges, rangeOfPiece };
}

/** Finds a good copy of a piece. A copy can pass its checksums and still have the wrong content. */
async function readFromCopies(chunk: Chunk, place: PiecePlace, { copies }: ChunkSource): Promise<Uint8Array> {
  for (const read of copies) {
    const piece = await read(chunk, place.offset, place.length).catch((error: unknown) =>
      isScriptoriumError(error) ? null : Promise.reject(error),
    );
    if (piece !== null && (await hashInSlices(piece)) === place.hash) return piece;
  }
  throw new WrongHash(`a piece in chunk ${chunk.digest}`);
}

async function hashInSlices(piece: Uint8Array): Promise<PieceHash> {
  const hash = createHash('sha256');
  for (let at = 0; at < piece.length; at += SLICE.bytes) {
    hash.update(piece.subarray(at, at + SLICE.bytes));
    await nextTurn();
  }
  return hash.digest('binary');
}
