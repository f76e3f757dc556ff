/** Binary format of a snapshot's manifest, which describes the snapshot. Links and disks carry the same bytes. */

import type { MachineCode, SnapshotBase } from '../core/types.ts';
import { badFrame } from './byte-reader.ts';
import { type Codec, custom, list, nullable, prose, struct, u16, u32, u64 } from './codec.ts';
import { LOGGED_CONFIGURATION } from './configuration.ts';
import { ENTRY_ID, HASH, MACHINE_CODE } from './fields.ts';

/** Maximum size of one block of a snapshot in bytes. */
export const SNAPSHOT_BLOCK_BYTES = 256 * 1024;

/** Maximum number of unanswered requests for blocks on one link to a scribe. */
export const MAX_BLOCK_REQUESTS = 32;

/** The most chunks of one snapshot. Their list must fit into the manifest, which has at most 64 KiB. */
export const MAX_CHUNKS = 1500;

/** An immutable blob that holds pieces of one or more snapshots. */
export interface Chunk {
  /** SHA-256 of the SHA-256s of the chunk's blocks of 256 KiB, as 64 hex digits. It is also the chunk's name. */
  readonly digest: string;
  /** The chunk's size. */
  readonly bytes: number;
}

/** The manifest of a snapshot: which log entries it replaces, and the size and digest of its content. */
export interface Snapshot extends SnapshotBase {
  /** Name of the state machine that made the snapshot, as `status` shows it. */
  readonly machine: string;
  /**
   * The code that made the snapshot, and the only code that may continue from it. Null if the log had no code upgrade
   * up to the snapshot.
   */
  readonly code: MachineCode | null;
  /** Number of blocks, each of at most SNAPSHOT_BLOCK_BYTES. */
  readonly blocks: number;
  /** Total size of all blocks in bytes. */
  readonly bytes: number;
  /** SHA-256 of the SHA-256s of all blocks, as 64 hex digits. If `chunked` is present, those are the index's blocks. */
  readonly digest: string;
  /**
   * Present if the snapshot is not stored as one blob, but as an index and chunks. The chunks hold the content, and are
   * shared with other snapshots. The index says where each piece of the content lies, and has its hash.
   */
  readonly chunked?: {
    /** The size of the index. */
    readonly indexBytes: number;
    /** The chunks to which the index refers. */
    readonly chunks: readonly Chunk[];
  };
}

/** A snapshot in one blob is written with the first version, which every build can read. */
const VERSIONS = { oneBlob: 1, chunked: 2 };
const MAX_MACHINE_BYTES = 1024;

const FIELDS = struct({
  id: ENTRY_ID,
  timestampMillis: u64,
  configuration: LOGGED_CONFIGURATION,
  machine: prose(MAX_MACHINE_BYTES),
  code: nullable(MACHINE_CODE),
  blocks: u32,
  bytes: u64,
  digest: HASH,
});

export const CHUNK = struct({ digest: HASH, bytes: u32 }).refuse('an empty chunk', ({ bytes }) => bytes === 0);
export const CHUNKS = list(u16, CHUNK, MAX_CHUNKS);
const CHUNKED = struct({ indexBytes: u64, chunks: CHUNKS });

const VERSIONED = custom<Snapshot>(
  (reader) => {
    const version = reader.u8();
    if (version === VERSIONS.oneBlob) return FIELDS.read(reader);
    if (version === VERSIONS.chunked) return { ...FIELDS.read(reader), chunked: CHUNKED.read(reader) };
    throw badFrame('a snapshot of another version');
  },
  (writer, snapshot) => {
    writer.u8(snapshot.chunked === undefined ? VERSIONS.oneBlob : VERSIONS.chunked);
    FIELDS.write(writer, snapshot);
    if (snapshot.chunked !== undefined) CHUNKED.write(writer, snapshot.chunked);
  },
);

/** The codec of a manifest. Decoding fails if the fields contradict each other (N20). */
export const MANIFEST: Codec<Snapshot> = VERSIONED.refuse(
  'a snapshot that covers no entry, or whose configuration is later than its last entry',
  (it) => it.id.index === 0 || it.configuration.id.index > it.id.index,
).refuse('a snapshot with more bytes than its blocks can hold', (it) => it.bytes > it.blocks * SNAPSHOT_BLOCK_BYTES);
