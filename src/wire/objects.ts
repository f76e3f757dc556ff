/**
 * An object is an immutable sequence of blocks that scribes store: a snapshot, or a bundle of code. Its id is the SHA-256
 * of its descriptor. The descriptor has the SHA-256 of the checksum table, which has the SHA-256 of each block. So whoever
 * knows the id can check any block from any scribe on its own. Links and disks carry the same bytes:
 *
 *    descriptor: u8 version = 1; u8 kind; u32 blocks; u64 bytes; 32 bytes digest; u32 length, meta
 *    proof:      u64 provenMillis; u64 retention.bytes; u64 retention.millis
 *
 * The table is cut into pages of the size of a block. They are numbered like blocks, and follow the last one.
 */
import { createHash } from 'node:crypto';
import { ByteReader, badFrame } from './byte-reader.ts';
import { ByteWriter } from './byte-writer.ts';
import { readChoice, writeChoice } from './fields.ts';
import { decodeSnapshot, encodeSnapshot, SNAPSHOT_BLOCK_BYTES, type Snapshot } from './snapshot.ts';

/** 64 hex digits. */
export type ObjectId = string;
export type ObjectKind = 'snapshot' | 'bundle';

/** What the blocks of an object add up to. `digest` is the SHA-256 of the checksum table, as 64 hex digits. */
export type Totals = Pick<Snapshot, 'blocks' | 'bytes' | 'digest'>;

export interface Descriptor extends Totals {
  readonly kind: ObjectKind;
  /** For a snapshot, its manifest. */
  readonly meta: Uint8Array;
}

/** How much log is to follow a snapshot, or how old it is to be, before a scribe drops the log that it covers. */
export interface Retention {
  readonly bytes: number;
  readonly millis: number;
}

/** A worker's word that a snapshot restores the state. Of two proofs for one snapshot, the later one counts. */
export interface Proof {
  readonly retention: Retention;
  /** Milliseconds since 1970. */
  readonly provenMillis: number;
}

export const CHECKSUM_BYTES = 32;
/** Bounds the checksum table, which writers and readers keep in memory, at 32 MiB. */
export const MAX_BLOCKS = 2 ** 20;
export const MAX_META_BYTES = 64 * 1024;
const VERSION = 1;
const KINDS: readonly ObjectKind[] = ['snapshot', 'bundle'];

export const sha256 = (bytes: Uint8Array): Buffer => createHash('sha256').update(bytes).digest();

/** Number of blocks and pages of the checksum table together. */
export const partsOf = ({ blocks }: Totals): number =>
  blocks + Math.ceil((blocks * CHECKSUM_BYTES) / SNAPSHOT_BLOCK_BYTES);

export const pageOf = (table: Uint8Array, page: number): Uint8Array =>
  table.subarray(page * SNAPSHOT_BLOCK_BYTES, (page + 1) * SNAPSHOT_BLOCK_BYTES);

export const isSameContent = (one: Totals, other: Totals): boolean =>
  one.blocks === other.blocks && one.bytes === other.bytes && one.digest === other.digest;

export function idOf(descriptor: Descriptor): ObjectId {
  const writer = new ByteWriter(64 + descriptor.meta.length);
  writeDescriptor(writer, descriptor);
  return sha256(writer.written()).toString('hex');
}

export function descriptorOf(snapshot: Snapshot): Descriptor {
  const { blocks, bytes, digest } = snapshot;
  return { kind: 'snapshot', blocks, bytes, digest, meta: encodeSnapshot(snapshot) };
}

export const idOfSnapshot = (snapshot: Snapshot): ObjectId => idOf(descriptorOf(snapshot));

/** The manifest of an object; null for a bundle. Throws BAD_FRAME unless it is the manifest of just this object. */
export function manifestOf(descriptor: Descriptor): Snapshot | null {
  if (descriptor.kind !== 'snapshot') return null;
  const snapshot = decodeSnapshot(descriptor.meta);
  if (idOfSnapshot(snapshot) !== idOf(descriptor)) throw badFrame('a manifest of another object');
  return snapshot;
}

/** The first 16 bytes of a bundle's `meta`, by which it is found, as hex digits. Null for a snapshot. */
export const codeHashOf = ({ kind, meta }: Descriptor): string | null =>
  kind === 'bundle' ? Buffer.concat([meta], 16).toString('hex') : null;

export function* blocksOf(bytes: Uint8Array): Generator<Uint8Array, void> {
  for (let start = 0; start < bytes.length; start += SNAPSHOT_BLOCK_BYTES)
    yield bytes.subarray(start, start + SNAPSHOT_BLOCK_BYTES);
}

export function writeHash(writer: ByteWriter, hash: string): void {
  writer.hex128(hash.slice(0, 32));
  writer.hex128(hash.slice(32));
}

export const readHash = (reader: ByteReader): string => reader.hex128() + reader.hex128();

export function writeDescriptor(writer: ByteWriter, { kind, blocks, bytes, digest, meta }: Descriptor): void {
  writer.u8(VERSION);
  writeChoice(writer, KINDS, kind);
  writer.u32(blocks);
  writer.u64(bytes);
  writeHash(writer, digest);
  writer.u32(meta.length);
  writer.raw(meta);
}

/** Throws BAD_FRAME for a descriptor that cannot be true. The result shares no memory with the input. */
export function readDescriptor(reader: ByteReader): Descriptor {
  if (reader.u8() !== VERSION) throw badFrame('an object of another version');
  const kind = readChoice(reader, KINDS);
  const [blocks, bytes, digest, length] = [reader.u32(), reader.u64(), readHash(reader), reader.u32()];
  if (blocks > MAX_BLOCKS || length > MAX_META_BYTES) throw badFrame('an object beyond its limits');
  if (bytes > blocks * SNAPSHOT_BLOCK_BYTES) throw badFrame('an object with more bytes than its blocks can hold');
  return { kind, blocks, bytes, digest, meta: new Uint8Array(reader.raw(length)) };
}

export function writeProof(writer: ByteWriter, { provenMillis, retention }: Proof): void {
  writer.u64(provenMillis);
  writer.u64(retention.bytes);
  writer.u64(retention.millis);
}

export const readProof = (reader: ByteReader): Proof => ({
  provenMillis: reader.u64(),
  retention: { bytes: reader.u64(), millis: reader.u64() },
});

/** On disk, a label follows the blocks and the table: the descriptor, then `u8` isProven, and if it is 1 the proof. */
export interface Label {
  readonly descriptor: Descriptor;
  readonly proof: Proof | null;
}

export function encodeLabel({ descriptor, proof }: Label): Uint8Array {
  const writer = new ByteWriter(128 + descriptor.meta.length);
  writeDescriptor(writer, descriptor);
  writer.u8(proof === null ? 0 : 1);
  if (proof !== null) writeProof(writer, proof);
  return writer.written();
}

export function decodeLabel(bytes: Uint8Array): Label {
  const reader = new ByteReader(bytes);
  const label = { descriptor: readDescriptor(reader), proof: reader.flag() ? readProof(reader) : null };
  reader.end();
  return label;
}
