/**
 * The requests that store blobs on a scribe and read them back, and their replies. They are part of the client protocol
 * (client-protocol.ts). A blob is a data blob, an *object*, which is a snapshot or a bundle of code (objects.ts), or a
 * chunk of snapshots (snapshot-index.ts). Blobs are sent in *pieces*: runs of blocks with their checksums (blob.ts).
 */

import { BLOB_BLOCK_BYTES, BLOB_ID, MAX_PIECE_BLOCKS } from './blob.ts';
import { badFrame } from './byte-reader.ts';
import {
  bytes,
  choice,
  custom,
  flag,
  list,
  nullable,
  struct,
  trailing,
  type UnionOf,
  u8,
  u16,
  u32,
  u64,
  union,
  type ValueOf,
} from './codec.ts';
import { ARCHIVE_URL } from './configuration.ts';
import { DATA_BLOB_CATALOG, DATA_BLOB_IDS, MAX_DATA_BLOB_BYTES, MAX_DATA_BLOBS } from './data-blob.ts';
import { ENTRY_ID, HASH, UUID } from './fields.ts';
import { FRAME_HEADER_BYTES } from './frame.ts';
import {
  DESCRIPTOR,
  descriptorOf,
  idOf,
  manifestOf,
  type ObjectId,
  VERIFICATION,
  type Verification,
} from './objects.ts';
import { MAC, RANGES } from './read-token.ts';
import { CHUNK, CHUNKS, MAX_CHUNKS, type Snapshot } from './snapshot.ts';

/** A bundle or a verified snapshot that a scribe has. */
export interface ListedObject {
  readonly id: ObjectId;
  /** False if the scribe knows of damage in it, or lacks an undamaged copy of one of its chunks. */
  readonly isWhole: boolean;
  /** For a bundle, the hash by which workers look up its code. Null for a snapshot. */
  readonly codeHash: string | null;
  /** For a snapshot, its manifest and the record of its verification. Null for a bundle. */
  readonly verified: { readonly snapshot: Snapshot; readonly verification: Verification } | null;
}

const LISTED_OBJECT = struct({
  isWhole: flag,
  object: union(choice(['bundle', 'snapshot']), {
    bundle: struct({ id: HASH, codeHash: UUID }),
    snapshot: struct({ descriptor: DESCRIPTOR, verification: VERIFICATION }),
  }),
}).convert<ListedObject>(
  ({ isWhole, object }) => {
    if (object.kind === 'bundle') return { id: object.id, isWhole, codeHash: object.codeHash, verified: null };
    const snapshot = manifestOf(object.descriptor);
    if (snapshot === null) throw badFrame('a verification for an object that is not a snapshot');
    return {
      id: idOf(object.descriptor),
      isWhole,
      codeHash: null,
      verified: { snapshot, verification: object.verification },
    };
  },
  ({ id, isWhole, codeHash, verified }) => ({
    isWhole,
    object:
      verified === null
        ? { kind: 'bundle', id, codeHash: codeHash ?? '' }
        : { kind: 'snapshot', descriptor: descriptorOf(verified.snapshot), verification: verified.verification },
  }),
);

/**
 * A piece can be sent without a copy if its buffer has this many free bytes in front of it. The encoder writes the
 * frame's header and the request's number there.
 */
export const PIECE_HEADROOM_BYTES = FRAME_HEADER_BYTES + 8;

/** Returns a codec that reads and writes nothing. It declares a field of a message that is not in the frame's head. */
const notInHead = <Value>() =>
  custom(
    () => undefined as Value,
    () => {},
  );
/**
 * The fields of a message that carries a piece.
 * - `piece` is sent after the frame's head. The frame's checksum does not cover it, because a piece has its own.
 * - `hasHeadroom` is never sent. It allows the encoder to write the head into the memory in front of the piece.
 */
export const PIECE = { piece: notInHead<Uint8Array>(), hasHeadroom: notInHead<true | undefined>() };

const NEW_BLOB = union(choice(['dataBlob', 'snapshot', 'bundle', 'chunk']), {
  dataBlob: struct({
    id: u64,
    size: u32.refuse('a data blob beyond its limits', (size) => size === 0 || size > MAX_DATA_BLOB_BYTES),
    /** Set for a copy of a data blob that ends inside a block. Any other is stored with its padding. Since protocol 21. */
    isExact: trailing(flag, undefined),
  }),
  snapshot: struct({}),
  bundle: struct({}),
  chunk: CHUNK,
});
/**
 * A data blob that a scribe has. `isWhole` is true if the scribe knows of no damage and no gap in its copy. `lastIndex`
 * is the index of the last log entry that added bytes to the data blob, or 0.
 */
const LISTED_DATA_BLOB = struct({ id: u64, size: u32, isWhole: flag, lastIndex: u64 });
/**
 * A worker's report to the scribes that the archive at `url` holds the log up to the entry `index`, and all data blobs
 * that those entries need.
 */
const ARCHIVE_REPORT = struct({ url: ARCHIVE_URL, index: u64 });
const PIECE_BLOCKS = u32.refuse('a piece beyond its limits', (blocks) => blocks === 0 || blocks > MAX_PIECE_BLOCKS);
const UNNEEDED_BYTES = u16.refuse('a whole block that is not needed', (bytes) => bytes >= BLOB_BLOCK_BYTES);

export const BLOB_CALLS = {
  /**
   * Starts an upload. The upload continues with `writeBlob` and ends with `completeBlob`, and these requests must be
   * sent in order on one link. The scribe answers `completeBlob` when the blob is durable.
   */
  beginBlob: struct({ upload: u64, blob: NEW_BLOB }),
  writeBlob: struct({ upload: u64, block: u32, ...PIECE }),
  completeBlob: struct({ upload: u64, descriptor: nullable(DESCRIPTOR) }),
  /** The fields are those of a `BlockRange`. Protocol 20 lacks `unneededBytes`. */
  readBlob: struct({
    id: BLOB_ID,
    block: u32,
    blocks: PIECE_BLOCKS,
    unneededBytes: trailing(UNNEEDED_BYTES, undefined),
  }),
  /** Asks for the key with which a worker signs read tokens for this scribe (read-token.ts). */
  askReadTokenKey: struct({}),
  /** Reads ranges of data blobs with a read token. */
  readRanges: struct({ ranges: RANGES, mac: MAC }),
  /**
   * Asks the scribe to keep these chunks for the snapshot that is about to be uploaded on this link. The chunks that
   * are uploaded on the link are pinned too. The pins end when that snapshot is stored, or when the link closes.
   */
  pinChunks: struct({ chunks: CHUNKS }),
  markObjectVerified: struct({ id: HASH, verification: VERIFICATION }),
  discardObject: struct({ id: HASH }),
  listObjects: struct({}),
  describeObject: struct({ id: HASH }),
  /**
   * Waits until the scribe has durably recorded the disk positions of all out-of-line values up to the committed entry
   * `through`. The values then stay readable when their entries are dropped from the log.
   */
  keepOutOfLineValues: struct({ through: ENTRY_ID }),
  /**
   * Asks how many bytes of out-of-line values the scribe can still take. A leader asks this before it logs such values.
   * `bytes` is the size of the values that are waiting at the leader, or 0.
   */
  askSpace: struct({ bytes: u32 }),
  /**
   * Says that the next upload of this data blob on this link is the output of compaction. Such a data blob frees more
   * space than it takes, so the scribe may store it in the space that is reserved for compaction.
   */
  useReserve: struct({ dataBlob: u64 }),
  /** Says which data blobs are still needed, so that the scribe can delete the others. */
  retainDataBlobs: struct({ catalog: DATA_BLOB_CATALOG }),
  archived: struct({ report: ARCHIVE_REPORT }),
  listDataBlobs: struct({}),
  /**
   * Asks the scribe not to delete any data blobs for a minute, so that a backup can read them. The hold ends early if
   * the link that carried this request closes, or if the disk is full.
   */
  holdDataBlobs: struct({}),
  /**
   * Reports that the archive's copies of these cold data blobs were just verified. If the scribe is short of space, it
   * deletes its own copies.
   */
  releaseDataBlobs: struct({ ids: DATA_BLOB_IDS }),
};

export const BLOB_ANSWERS = {
  noted: struct({}),
  blobPiece: struct(PIECE),
  readTokenKey: struct({ key: bytes(u8) }),
  /** For each chunk in `pinChunks`, whether the scribe has it and knows of no damage in it. */
  pinnedChunks: struct({ areWhole: list(u16, flag, MAX_CHUNKS) }),
  objectList: struct({ objects: list(u16, LISTED_OBJECT) }),
  objectDescription: struct({ descriptor: DESCRIPTOR }),
  space: struct({ bytes: u64 }),
  /** `catalog` is the newest catalog from `retainDataBlobs` that the scribe has acted on. */
  dataBlobList: struct({ catalog: DATA_BLOB_CATALOG, dataBlobs: list(u32, LISTED_DATA_BLOB, MAX_DATA_BLOBS) }),
};

export type BlobCall = UnionOf<typeof BLOB_CALLS>;
export type BlobAnswer = UnionOf<typeof BLOB_ANSWERS>;
export type NewBlob = ValueOf<typeof NEW_BLOB>;
export type ListedDataBlob = ValueOf<typeof LISTED_DATA_BLOB>;
export type ArchiveReport = ValueOf<typeof ARCHIVE_REPORT>;

export const isAboutBlobs = (call: { readonly kind: string }): call is BlobCall => call.kind in BLOB_CALLS;
