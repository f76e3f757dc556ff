/**
 * An object is a blob (blob.ts) that is named by its content: a snapshot, or a bundle of code. Its id is the SHA-256 of its
 * descriptor, which has a digest of its bytes. Links and disks carry the same descriptor.
 */

import { createHash } from 'node:crypto';
import { badFrame } from './byte-reader.ts';
import { bytes, choice, custom, nullable, struct, tagged, u32, u64, type ValueOf } from './codec.ts';
import { HASH } from './fields.ts';
import { MANIFEST, SNAPSHOT_BLOCK_BYTES, type Snapshot } from './snapshot.ts';

/** 64 hex digits. */
export type ObjectId = string;
export type ObjectKind = Descriptor['kind'];

/** What the blocks of an object add up to. `digest` is the SHA-256 of the SHA-256s of all blocks, as 64 hex digits. */
export type Totals = Pick<Snapshot, 'blocks' | 'bytes' | 'digest'>;

/** Of SNAPSHOT_BLOCK_BYTES each, but for the last. */
export const MAX_BLOCKS = 2 ** 20;
export const MAX_META_BYTES = 64 * 1024;
const VERSION = 1;

const META = bytes(u32, MAX_META_BYTES);
const FIELDS = struct({
  kind: choice(['snapshot', 'bundle']),
  blocks: u32.refuse('an object beyond its limits', (blocks) => blocks > MAX_BLOCKS),
  bytes: u64,
  digest: HASH,
  /** For a snapshot, its manifest. It is read as a copy, since a descriptor outlives its frame. */
  meta: custom<Uint8Array>((reader) => new Uint8Array(META.read(reader)), META.write),
}).refuse('an object with more bytes than its blocks can hold', (it) => it.bytes > it.blocks * SNAPSHOT_BLOCK_BYTES);

export const DESCRIPTOR = tagged(VERSION, FIELDS, 'an object of another version');
export type Descriptor = ValueOf<typeof DESCRIPTOR>;

/** A worker's word that a snapshot restores the state. Of two verifications for one snapshot, the later one counts. */
export const VERIFICATION = struct({
  /** Milliseconds since 1970. */
  verifiedMillis: u64,
  /** How much log is to follow a snapshot, or how old it is to be, before a scribe drops the log that it covers. */
  retention: struct({ bytes: u64, millis: u64 }),
});
export type Verification = ValueOf<typeof VERIFICATION>;
export type Retention = Verification['retention'];

/** What a scribe notes of an object. */
export const OBJECT_LABEL = struct({ descriptor: DESCRIPTOR, verification: nullable(VERIFICATION) }).refuse(
  'a verification for what is no snapshot',
  ({ descriptor, verification }) => manifestOf(descriptor) === null && verification !== null,
);
export type Label = ValueOf<typeof OBJECT_LABEL>;

export const sha256 = (bytes: Uint8Array): Buffer => createHash('sha256').update(bytes).digest();

export const isSameContent = (one: Totals, other: Totals): boolean =>
  one.blocks === other.blocks && one.bytes === other.bytes && one.digest === other.digest;

export const idOf = (descriptor: Descriptor): ObjectId => sha256(DESCRIPTOR.encode(descriptor)).toString('hex');

export function descriptorOf(snapshot: Snapshot): Descriptor {
  const { blocks, bytes, digest } = snapshot;
  return { kind: 'snapshot', blocks, bytes, digest, meta: MANIFEST.encode(snapshot) };
}

export const idOfSnapshot = (snapshot: Snapshot): ObjectId => idOf(descriptorOf(snapshot));

/** The manifest of an object; null for a bundle. Throws BAD_FRAME unless it is the manifest of just this object. */
export function manifestOf(descriptor: Descriptor): Snapshot | null {
  if (descriptor.kind !== 'snapshot') return null;
  const snapshot = MANIFEST.decode(descriptor.meta);
  if (idOfSnapshot(snapshot) !== idOf(descriptor)) throw badFrame('a manifest of another object');
  return snapshot;
}

/** The first 16 bytes of a bundle's `meta`, by which it is found, as hex digits. Null for a snapshot. */
export const codeHashOf = ({ kind, meta }: Descriptor): string | null =>
  kind === 'bundle' ? Buffer.concat([meta], 16).toString('hex') : null;
