/** Builds states that consist of pieces, for tests of snapshots in chunks. */
import type { Described } from '../../src/net/rpc/snapshots.ts';
import { ByteWriter } from '../../src/wire/byte-writer.ts';
import { BlockSums } from '../../src/wire/checked-blocks.ts';
import { type Chunk, SNAPSHOT_BLOCK_BYTES, type Snapshot } from '../../src/wire/snapshot.ts';
import { encodeBlocks, encodedSizeOf } from '../../src/wire/snapshot-format.ts';
import { beginIndex, hashOfPiece, writeEntry } from '../../src/wire/snapshot-index.ts';

export const PAGE_BYTES = 64 * 1024;

export const pageOf = (number: number, version = 0): Buffer =>
  Buffer.alloc(PAGE_BYTES, `<page ${number} in version ${version}>`);

/** Returns `pieces` with a new version of each piece for which `isChanged` is true. */
export const changed = (pieces: readonly Buffer[], version: number, isChanged: (number: number) => boolean): Buffer[] =>
  pieces.map((piece, number) => (isChanged(number) ? pageOf(number, version) : piece));

/** All that a reader of a snapshot of these pieces must get. */
export const contentOf = (pieces: readonly Uint8Array[]): Buffer => Buffer.concat([...encodeBlocks(pieces)]);

export const blocksIn = (bytes: Uint8Array): Uint8Array[] =>
  Array.from({ length: Math.ceil(bytes.length / SNAPSHOT_BLOCK_BYTES) }, (_, block) =>
    bytes.subarray(block * SNAPSHOT_BLOCK_BYTES, (block + 1) * SNAPSHOT_BLOCK_BYTES),
  );

export function chunkOf(bytes: Uint8Array): Chunk {
  const sums = new BlockSums();
  for (const block of blocksIn(bytes)) sums.add(block);
  return { digest: sums.totals.digest, bytes: bytes.length };
}

export interface Chunked {
  readonly snapshot: Snapshot;
  readonly index: Uint8Array;
  /** The content of each chunk, by digest. */
  readonly contents: ReadonlyMap<string, Uint8Array>;
}

/**
 * Makes a chunked snapshot by hand.
 * @param packed The pieces of each chunk, which may include dead ones. A piece that is in no chunk lies in the index.
 */
export function chunkedOf(
  described: Described,
  pieces: readonly Uint8Array[],
  packed: readonly (readonly Uint8Array[])[],
): Chunked {
  const contents = packed.map((some) => Buffer.concat(some));
  const chunks = contents.map(chunkOf);
  const places = new Map<Uint8Array, { chunk: number; offset: number }>();
  for (const [chunk, some] of packed.entries()) {
    let offset = 0;
    for (const piece of some) {
      places.set(piece, { chunk, offset });
      offset += piece.length;
    }
  }
  const writer = new ByteWriter(256);
  beginIndex(writer);
  for (const piece of pieces) {
    const place = places.get(piece);
    writeEntry(writer, place === undefined ? piece : { ...place, hash: hashOfPiece(piece), length: piece.length });
  }
  const index = writer.written();
  const size = encodedSizeOf(
    pieces.length,
    pieces.reduce((sum, { length }) => sum + length, 0),
  );
  return {
    snapshot: { ...described, ...size, digest: chunkOf(index).digest, chunked: { indexBytes: index.length, chunks } },
    index,
    contents: new Map(chunks.map(({ digest }, position) => [digest, contents[position]!])),
  };
}
