/**
 * What is inside the envelope of each kind of object; a pack is there as it is. Decoders throw BAD_FRAME or BAD_BATCH.
 *
 *    segment:   u32 count, u64 id of each pack; the batches as they are in the log
 *    snapshot:  u32 length, the manifest (see wire/snapshot.ts); u64 through; u32 count, u64 id of each live pack
 *    part:      for each of up to PART_BLOCKS blocks of a snapshot: u32 length, the block
 *    bundle:    u32 length, meta; the bundle's bytes
 */
import { MAX_BATCH_BYTES } from '../../../core/limits.ts';
import { type Batch, lastIndex } from '../../../core/types.ts';
import { MAX_BUNDLE_BYTES, type StoredBundle } from '../../../node/machine/programs/stored-bundle.ts';
import { checkAdjacent } from '../../../wire/batch/adjacent.ts';
import { decodeBatches } from '../../../wire/batch/batch.ts';
import { ByteReader, badFrame } from '../../../wire/byte-reader.ts';
import { ByteWriter } from '../../../wire/byte-writer.ts';
import { idOfSnapshot, MAX_META_BYTES } from '../../../wire/objects.ts';
import { MAX_PACK_BYTES, MAX_PACKS, type PackCatalog, readPerPack } from '../../../wire/packs/pack.ts';
import { decodeSnapshot, encodeSnapshot, SNAPSHOT_BLOCK_BYTES, type Snapshot } from '../../../wire/snapshot.ts';
import type { SegmentName, SnapshotName } from './names.ts';

/** The batches of one segment have at most so many bytes together. */
const MAX_SEGMENT_BYTES = 16 * MAX_BATCH_BYTES;
export const PART_BLOCKS = 32;
const MAX_PACK_LIST_BYTES = 4 + 8 * MAX_PACKS;

/** No more is written as one object, or read. */
export const MAX_CONTENT_BYTES = {
  segment: MAX_PACK_LIST_BYTES + MAX_SEGMENT_BYTES,
  snapshot: 4 + MAX_META_BYTES + 8 + MAX_PACK_LIST_BYTES,
  part: PART_BLOCKS * (4 + SNAPSHOT_BLOCK_BYTES),
  bundle: 4 + MAX_META_BYTES + MAX_BUNDLE_BYTES,
  pack: MAX_PACK_BYTES,
} as const;

export interface Segment {
  /** At least one, consecutive. */
  readonly batches: readonly Batch[];
  /**
   * Every pack that these entries commit, even if an earlier segment lists it: a reader may have taken another writer's in
   * place of that one. It may list more.
   */
  readonly packs: readonly number[];
}

/** `live` has every pack that the state needs. No later entry needs a pack up to `through` that is not in `live`. */
export type SnapshotPacks = Pick<PackCatalog, 'through' | 'live'>;

export interface SnapshotHead {
  readonly snapshot: Snapshot;
  readonly packs: SnapshotPacks;
}

export function nameOfSegment(batches: readonly Batch[]): SegmentName {
  const [first, last] = [batches[0], batches.at(-1)];
  if (first === undefined || last === undefined) throw badFrame('a segment without batches');
  checkAdjacent(null, batches);
  const [firstMillis, lastMillis] = [first.timestampMillis, last.timestampMillis];
  return { firstIndex: first.firstIndex, lastIndex: lastIndex(last), firstMillis, lastMillis };
}

export const nameOfSnapshot = (snapshot: Snapshot): SnapshotName => ({
  index: snapshot.id.index,
  millis: snapshot.timestampMillis,
  tag: idOfSnapshot(snapshot).slice(0, 16),
  parts: Math.ceil(snapshot.blocks / PART_BLOCKS),
});

export const encodeSegment = ({ batches, packs }: Segment): Uint8Array[] => [
  encodePackList(packs),
  ...batches.map(({ bytes }) => bytes),
];

export function decodeSegment(content: Uint8Array): Segment {
  const reader = new ByteReader(content);
  const packs = readPerPack(reader, () => reader.u64());
  return { packs, batches: decodeBatches(reader.rest()) };
}

export function encodeSnapshotHead({ snapshot, packs }: SnapshotHead): Uint8Array[] {
  const through = new ByteWriter(8);
  through.u64(packs.through);
  return [...withLength(encodeSnapshot(snapshot)), through.written(), encodePackList(packs.live)];
}

export function decodeSnapshotHead(content: Uint8Array): SnapshotHead {
  const reader = new ByteReader(content);
  const snapshot = decodeSnapshot(readWithLength(reader, MAX_META_BYTES));
  const packs = { through: reader.u64(), live: readPerPack(reader, () => reader.u64()) };
  reader.end();
  return { snapshot, packs };
}

export const encodePart = (blocks: readonly Uint8Array[]): Uint8Array[] => blocks.flatMap(withLength);

export function decodePart(content: Uint8Array, blocks: number): Uint8Array[] {
  const reader = new ByteReader(content);
  const found = Array.from({ length: blocks }, () => readWithLength(reader, SNAPSHOT_BLOCK_BYTES));
  reader.end();
  return found;
}

export const encodeStoredBundle = ({ meta, bytes }: StoredBundle): Uint8Array[] => [...withLength(meta), bytes];

export function decodeStoredBundle(content: Uint8Array): StoredBundle {
  const reader = new ByteReader(content);
  return { meta: readWithLength(reader, MAX_META_BYTES), bytes: reader.rest() };
}

function encodePackList(ids: readonly number[]): Uint8Array {
  if (ids.length > MAX_PACKS) throw badFrame('too many packs');
  const writer = new ByteWriter(4 + 8 * ids.length);
  writer.u32(ids.length);
  for (const id of ids) writer.u64(id);
  return writer.written();
}

function withLength(bytes: Uint8Array): Uint8Array[] {
  const writer = new ByteWriter(4);
  writer.u32(bytes.length);
  return [writer.written(), bytes];
}

function readWithLength(reader: ByteReader, maxBytes: number): Uint8Array {
  const length = reader.u32();
  if (length > maxBytes) throw badFrame('a field beyond its limit');
  return reader.raw(length);
}
