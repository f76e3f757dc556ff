/**
 * Encodes and decodes the content of archive objects: segments, snapshot heads, snapshot parts and bundles. Data blobs
 * and chunks need no encoding. To avoid copying large byte arrays, the encoders return a list of arrays for the caller
 * to concatenate. envelope.ts then adds checksums or encryption. The decoders throw BAD_FRAME or BAD_BATCH.
 */

import { MAX_BATCH_BYTES } from '../../../core/limits.ts';
import { type Batch, lastIndex } from '../../../core/types.ts';
import { MAX_BUNDLE_BYTES, type StoredBundle } from '../../../node/machine/programs/stored-bundle.ts';
import { checkAdjacent, decodeBatches } from '../../../wire/batch/batch.ts';
import { badFrame } from '../../../wire/byte-reader.ts';
import { bytes, custom, repeated, rest, struct, u32, u64 } from '../../../wire/codec.ts';
import { DATA_BLOB_IDS, type DataBlobCatalog, MAX_DATA_BLOB_BYTES, MAX_DATA_BLOBS } from '../../../wire/data-blob.ts';
import { chunksOf, idOfSnapshot, MAX_META_BYTES, ownBlobOf } from '../../../wire/objects.ts';
import { type Chunk, MANIFEST, MAX_CHUNKS, SNAPSHOT_BLOCK_BYTES, type Snapshot } from '../../../wire/snapshot.ts';
import type { SegmentName, SnapshotName } from './names.ts';

/** The largest total size of the batches in one segment. */
const MAX_SEGMENT_BYTES = 16 * MAX_BATCH_BYTES;
/** A snapshot is split into objects called parts. Each part has this many blocks, and the last part may have fewer. */
export const PART_BLOCKS = 32;
/** A chunk is split into parts too, which are rarely more than one. */
export const CHUNK_PART_BYTES = PART_BLOCKS * SNAPSHOT_BLOCK_BYTES;
const MAX_DATA_BLOB_LIST_BYTES = 4 + 8 * MAX_DATA_BLOBS;

/** The largest content of each kind of object. Writers and readers both enforce these limits. */
export const MAX_CONTENT_BYTES = {
  segment: MAX_DATA_BLOB_LIST_BYTES + MAX_SEGMENT_BYTES,
  snapshot: 4 + MAX_META_BYTES + 8 + MAX_DATA_BLOB_LIST_BYTES + 8 * MAX_CHUNKS,
  chunk: CHUNK_PART_BYTES,
  part: PART_BLOCKS * (4 + SNAPSHOT_BLOCK_BYTES),
  bundle: 4 + MAX_META_BYTES + MAX_BUNDLE_BYTES,
  dataBlob: MAX_DATA_BLOB_BYTES,
  pointer: 0,
  writerLock: 64,
} as const;

/** A piece of the committed log that is stored as one object. */
export interface Segment {
  /** Consecutive batches. There is at least one. */
  readonly batches: readonly Batch[];
  /**
   * The ids of all data blobs that this segment's entries add to the state. The list may include other ids too.
   * An id must be listed even if another segment lists it, because a reader may skip that other segment.
   */
  readonly dataBlobs: readonly number[];
}

/**
 * The data blobs that a restore from a snapshot needs.
 * - `live`: the ids of all data blobs that the snapshot's state refers to.
 * - `through`: a data blob with an id up to this one is dead unless it is in `live`. No later entry needs it.
 */
export type SnapshotDataBlobs = Pick<DataBlobCatalog, 'through' | 'live'>;

/** The content of the object that describes a snapshot: its manifest, and the data blobs that it needs. */
export interface SnapshotHead {
  readonly snapshot: Snapshot;
  readonly dataBlobs: SnapshotDataBlobs;
}

/** A chunk in the archive. `index` is that of the snapshot with which it was uploaded, and is part of its key. */
export interface ArchivedChunk extends Chunk {
  readonly index: number;
}

/** A snapshot's head as it is stored. `chunks` has the chunks of the manifest, in the same order. */
export interface StoredHead extends SnapshotHead {
  readonly chunks: readonly ArchivedChunk[];
}

/** Returns the first nonzero timestamp in `batches`, or 0 if there is none. A cluster's first entry has timestamp 0. */
export const firstMillisOf = (batches: readonly Batch[]): number =>
  batches.find(({ timestampMillis }) => timestampMillis > 0)?.timestampMillis ?? 0;

export function nameOfSegment(batches: readonly Batch[]): SegmentName {
  const first = batches[0];
  const last = batches.at(-1);
  if (first === undefined || last === undefined) throw badFrame('a segment without batches');
  checkAdjacent(null, batches);
  const firstMillis = firstMillisOf(batches);
  const lastMillis = last.timestampMillis;
  return { firstIndex: first.firstIndex, lastIndex: lastIndex(last), firstMillis, lastMillis };
}

export const nameOfSnapshot = (snapshot: Snapshot): SnapshotName => ({
  index: snapshot.id.index,
  millis: snapshot.timestampMillis,
  tag: idOfSnapshot(snapshot).slice(0, 16),
  parts: Math.ceil(ownBlobOf(snapshot).blocks / PART_BLOCKS),
});

const META = bytes(u32, MAX_META_BYTES);
/** A list of data blob ids. The encoder checks the length too, so that it never writes a list that readers refuse. */
const DATA_BLOBS = custom(DATA_BLOB_IDS.read, (writer, ids) => {
  if (ids.length > MAX_DATA_BLOBS) throw badFrame('too many data blobs');
  DATA_BLOB_IDS.write(writer, ids);
});
const SEGMENT = struct({ dataBlobs: DATA_BLOBS, batches: rest });
const SNAPSHOT_HEAD = struct({
  snapshot: META.convert(MANIFEST.decode, MANIFEST.encode),
  dataBlobs: struct({ through: u64, live: DATA_BLOBS }),
  chunkIndexes: repeated(u64, MAX_CHUNKS),
})
  .refuse('a head that does not place each chunk', (it) => it.chunkIndexes.length !== chunksOf(it.snapshot).length)
  .convert<StoredHead>(
    ({ chunkIndexes, ...head }) => ({
      ...head,
      chunks: chunksOf(head.snapshot).map((chunk, position) => ({ ...chunk, index: chunkIndexes[position]! })),
    }),
    ({ chunks, ...head }) => ({ ...head, chunkIndexes: chunks.map(({ index }) => index) }),
  );
const PART = repeated(bytes(u32, SNAPSHOT_BLOCK_BYTES), PART_BLOCKS);
const BUNDLE = struct({ meta: META, bytes: rest });

export const encodeSegment = ({ batches, dataBlobs }: Segment): Uint8Array[] => [
  DATA_BLOBS.encode(dataBlobs),
  ...batches.map((batch) => batch.bytes),
];

export function decodeSegment(content: Uint8Array): Segment {
  const { dataBlobs, batches } = SEGMENT.decode(content);
  return { dataBlobs, batches: decodeBatches(batches) };
}

export const encodeSnapshotHead = (head: StoredHead): Uint8Array[] => [SNAPSHOT_HEAD.encode(head)];
export const decodeSnapshotHead = (content: Uint8Array): StoredHead => SNAPSHOT_HEAD.decode(content);

export const encodePart = (blocks: readonly Uint8Array[]): Uint8Array[] =>
  blocks.flatMap((block) => [u32.encode(block.length), block]);
export const decodePart = (content: Uint8Array, blocks: number): readonly Uint8Array[] =>
  PART.refuse('a part with another number of blocks', ({ length }) => length !== blocks).decode(content);

export const encodeStoredBundle = (bundle: StoredBundle): Uint8Array[] => [META.encode(bundle.meta), bundle.bytes];
export const decodeStoredBundle = (content: Uint8Array): StoredBundle => BUNDLE.decode(content);
