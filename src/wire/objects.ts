/**
 * An object is a blob (blob.ts) that is addressed by its content: a snapshot, or a bundle of code. Each object has a
 * *descriptor* with its kind, its size and a digest of its bytes. The object's id is the SHA-256 of the encoded
 * descriptor, whose format is the same on the network and on disk.
 */

import { createHash } from 'node:crypto';
import { badFrame } from './byte-reader.ts';
import { bytes, choice, custom, nullable, struct, tagged, u32, u64, type ValueOf } from './codec.ts';
import { HASH } from './fields.ts';
import { type Chunk, MANIFEST, SNAPSHOT_BLOCK_BYTES, type Snapshot } from './snapshot.ts';

/** The SHA-256 of an object's descriptor, as 64 hex digits. */
export type ObjectId = string;
export type ObjectKind = Descriptor['kind'];

/**
 * The size and the digest of an object's content, which is divided into blocks of SNAPSHOT_BLOCK_BYTES. To compute
 * `digest`, each block is hashed with SHA-256, and the concatenated hashes are hashed again. The result is written as
 * 64 hex digits.
 */
export type Totals = Pick<Snapshot, 'blocks' | 'bytes' | 'digest'>;

/** The most blocks in one object. Every block except the last has SNAPSHOT_BLOCK_BYTES. */
export const MAX_BLOCKS = 2 ** 20;
export const MAX_META_BYTES = 64 * 1024;
const VERSION = 1;

const META = bytes(u32, MAX_META_BYTES);
const FIELDS = struct({
  kind: choice(['snapshot', 'bundle']),
  blocks: u32.refuse('an object beyond its limits', (blocks) => blocks > MAX_BLOCKS),
  bytes: u64,
  digest: HASH,
  /** A snapshot's manifest, or a bundle's metadata. The reader copies it, because a descriptor outlives its frame. */
  meta: custom<Uint8Array>((reader) => new Uint8Array(META.read(reader)), META.write),
}).refuse('an object with more bytes than its blocks can hold', (it) => it.bytes > it.blocks * SNAPSHOT_BLOCK_BYTES);

export const DESCRIPTOR = tagged(VERSION, FIELDS, 'an object of another version');
export type Descriptor = ValueOf<typeof DESCRIPTOR>;

/** A worker's confirmation that it has restored a snapshot successfully. A newer confirmation replaces an older one. */
export const VERIFICATION = struct({
  /** Milliseconds since 1970. */
  verifiedMillis: u64,
  /**
   * When a scribe may drop the log entries that the snapshot covers: once the log has grown by `bytes` since the
   * snapshot, or `millis` after the snapshot was verified.
   */
  retention: struct({ bytes: u64, millis: u64 }),
});
export type Verification = ValueOf<typeof VERIFICATION>;
export type Retention = Verification['retention'];

/** The metadata that a scribe stores with an object. */
export const OBJECT_LABEL = struct({ descriptor: DESCRIPTOR, verification: nullable(VERIFICATION) }).refuse(
  'a verification for an object that is not a snapshot',
  ({ descriptor, verification }) => manifestOf(descriptor) === null && verification !== null,
);
export type Label = ValueOf<typeof OBJECT_LABEL>;

export const sha256 = (bytes: Uint8Array): Buffer => createHash('sha256').update(bytes).digest();

export const isSameContent = (one: Totals, other: Totals): boolean =>
  one.blocks === other.blocks && one.bytes === other.bytes && one.digest === other.digest;

export const idOf = (descriptor: Descriptor): ObjectId => sha256(DESCRIPTOR.encode(descriptor)).toString('hex');

export const totalsOf = ({ bytes, digest }: Chunk): Totals => ({
  blocks: Math.ceil(bytes / SNAPSHOT_BLOCK_BYTES),
  bytes,
  digest,
});

/** Describes the blob that is stored under a snapshot's id: the whole content, or the index of a chunked snapshot. */
export const ownBlobOf = ({ blocks, bytes, digest, chunked }: Snapshot): Totals =>
  chunked === undefined ? { blocks, bytes, digest } : totalsOf({ bytes: chunked.indexBytes, digest });

/** Returns the chunks that a snapshot names. A snapshot in one blob has none, and neither has a bundle (null). */
export const chunksOf = (snapshot: Snapshot | null): readonly Chunk[] => snapshot?.chunked?.chunks ?? [];

/** Returns the bytes that a scribe has to write for `snapshot` if it already has the snapshots `earlier`. */
export function newBytesOf(snapshot: Snapshot, earlier: readonly Snapshot[]): number {
  if (earlier.map(idOfSnapshot).includes(idOfSnapshot(snapshot))) return 0;
  const known = new Set(earlier.flatMap(chunksOf).map(({ digest }) => digest));
  const added = chunksOf(snapshot).filter(({ digest }) => !known.has(digest));
  return added.reduce((sum, { bytes }) => sum + bytes, ownBlobOf(snapshot).bytes);
}

export const descriptorOf = (snapshot: Snapshot): Descriptor => ({
  kind: 'snapshot',
  ...ownBlobOf(snapshot),
  meta: MANIFEST.encode(snapshot),
});

export const idOfSnapshot = (snapshot: Snapshot): ObjectId => idOf(descriptorOf(snapshot));

/**
 * Returns the manifest of a snapshot, or null for a bundle. Throws BAD_FRAME if the manifest in `meta` does not match
 * the rest of the descriptor.
 */
export function manifestOf(descriptor: Descriptor): Snapshot | null {
  if (descriptor.kind !== 'snapshot') return null;
  const snapshot = MANIFEST.decode(descriptor.meta);
  if (idOfSnapshot(snapshot) !== idOf(descriptor)) throw badFrame('a manifest of another object');
  return snapshot;
}

/**
 * Returns the hash by which workers look up a bundle: the first 16 bytes of its `meta`, as hex. Null for a snapshot.
 */
export const codeHashOf = ({ kind, meta }: Descriptor): string | null =>
  kind === 'bundle' ? Buffer.concat([meta], 16).toString('hex') : null;
