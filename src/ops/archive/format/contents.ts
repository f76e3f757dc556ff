/** What is inside the envelope of each kind of object; a data blob is there as it is. Decoders throw BAD_FRAME or BAD_BATCH. */

import { MAX_BATCH_BYTES } from '../../../core/limits.ts';
import { type Batch, lastIndex } from '../../../core/types.ts';
import { MAX_BUNDLE_BYTES, type StoredBundle } from '../../../node/machine/programs/stored-bundle.ts';
import { checkAdjacent, decodeBatches } from '../../../wire/batch/batch.ts';
import { badFrame } from '../../../wire/byte-reader.ts';
import { bytes, custom, repeated, rest, struct, u32, u64 } from '../../../wire/codec.ts';
import { DATA_BLOB_IDS, type DataBlobCatalog, MAX_DATA_BLOB_BYTES, MAX_DATA_BLOBS } from '../../../wire/data-blob.ts';
import { idOfSnapshot, MAX_META_BYTES } from '../../../wire/objects.ts';
import { MANIFEST, SNAPSHOT_BLOCK_BYTES, type Snapshot } from '../../../wire/snapshot.ts';
import type { SegmentName, SnapshotName } from './names.ts';

/** The batches of one segment have at most so many bytes together. */
const MAX_SEGMENT_BYTES = 16 * MAX_BATCH_BYTES;
export const PART_BLOCKS = 32;
const MAX_DATA_BLOB_LIST_BYTES = 4 + 8 * MAX_DATA_BLOBS;

/** No more is written as one object, or read. */
export const MAX_CONTENT_BYTES = {
  segment: MAX_DATA_BLOB_LIST_BYTES + MAX_SEGMENT_BYTES,
  snapshot: 4 + MAX_META_BYTES + 8 + MAX_DATA_BLOB_LIST_BYTES,
  part: PART_BLOCKS * (4 + SNAPSHOT_BLOCK_BYTES),
  bundle: 4 + MAX_META_BYTES + MAX_BUNDLE_BYTES,
  dataBlob: MAX_DATA_BLOB_BYTES,
  pointer: 0,
  writerLock: 64,
} as const;

export interface Segment {
  /** At least one, consecutive. */
  readonly batches: readonly Batch[];
  /**
   * Every data blob that these entries commit, even if an earlier segment lists it: a reader may have taken another writer's in
   * place of that one. It may list more.
   */
  readonly dataBlobs: readonly number[];
}

/** `live` has every data blob that the state needs. No later entry needs a data blob up to `through` that is not in `live`. */
export type SnapshotDataBlobs = Pick<DataBlobCatalog, 'through' | 'live'>;

export interface SnapshotHead {
  readonly snapshot: Snapshot;
  readonly dataBlobs: SnapshotDataBlobs;
}

/** The first entry of a cluster has no time, and counts as made with the next. */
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
  parts: Math.ceil(snapshot.blocks / PART_BLOCKS),
});

const META = bytes(u32, MAX_META_BYTES);
/** The writer checks the bound too: an object that cannot be read must not count as archived. */
const DATA_BLOBS = custom(DATA_BLOB_IDS.read, (writer, ids) => {
  if (ids.length > MAX_DATA_BLOBS) throw badFrame('too many data blobs');
  DATA_BLOB_IDS.write(writer, ids);
});
const SEGMENT = struct({ dataBlobs: DATA_BLOBS, batches: rest });
const SNAPSHOT_HEAD = struct({
  snapshot: META.convert(MANIFEST.decode, MANIFEST.encode),
  dataBlobs: struct({ through: u64, live: DATA_BLOBS }),
});
const PART = repeated(bytes(u32, SNAPSHOT_BLOCK_BYTES), PART_BLOCKS);
const BUNDLE = struct({ meta: META, bytes: rest });

/** Contents are encoded as a list of pieces, so that the large ones are not copied. */
export const encodeSegment = ({ batches, dataBlobs }: Segment): Uint8Array[] => [
  DATA_BLOBS.encode(dataBlobs),
  ...batches.map((batch) => batch.bytes),
];

export function decodeSegment(content: Uint8Array): Segment {
  const { dataBlobs, batches } = SEGMENT.decode(content);
  return { dataBlobs, batches: decodeBatches(batches) };
}

export const encodeSnapshotHead = (head: SnapshotHead): Uint8Array[] => [SNAPSHOT_HEAD.encode(head)];
export const decodeSnapshotHead = (content: Uint8Array): SnapshotHead => SNAPSHOT_HEAD.decode(content);

export const encodePart = (blocks: readonly Uint8Array[]): Uint8Array[] =>
  blocks.flatMap((block) => [u32.encode(block.length), block]);
export const decodePart = (content: Uint8Array, blocks: number): readonly Uint8Array[] =>
  PART.refuse('a part with another number of blocks', ({ length }) => length !== blocks).decode(content);

export const encodeStoredBundle = (bundle: StoredBundle): Uint8Array[] => [META.encode(bundle.meta), bundle.bytes];
export const decodeStoredBundle = (content: Uint8Array): StoredBundle => BUNDLE.decode(content);
