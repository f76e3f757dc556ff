/** The requests with which blobs are stored on a scribe and read from it, and their replies. */

import { BLOB_ID, MAX_PIECE_BLOCKS } from './blob.ts';
import { badFrame } from './byte-reader.ts';
import {
  bytes,
  choice,
  custom,
  flag,
  list,
  nullable,
  struct,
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
import type { Snapshot } from './snapshot.ts';

/** A bundle or a verified snapshot that a scribe has. */
export interface ListedObject {
  readonly id: ObjectId;
  /** False if the scribe knows of damage in it. */
  readonly isWhole: boolean;
  /** See `codeHashOf`. */
  readonly codeHash: string | null;
  /** Null for a bundle. */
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
    if (snapshot === null) throw badFrame('a verification for what is no snapshot');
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

export const PIECE_HEADROOM_BYTES = FRAME_HEADER_BYTES + 8;

const notInHead = <Value>() =>
  custom(
    () => undefined as Value,
    () => {},
  );
/**
 * An encoded piece follows the head of its frame, since it has checksums of its own. `hasHeadroom` is not sent: it says that the
 * memory in front of the piece is free for that head.
 */
export const PIECE = { piece: notInHead<Uint8Array>(), hasHeadroom: notInHead<true | undefined>() };

const NEW_BLOB = union(choice(['dataBlob', 'snapshot', 'bundle']), {
  dataBlob: struct({
    id: u64,
    size: u32.refuse('a data blob beyond its limits', (size) => size === 0 || size > MAX_DATA_BLOB_BYTES),
  }),
  snapshot: struct({}),
  bundle: struct({}),
});
/** `isWhole`: the scribe knows of no damage and no gap in its copy. `lastIndex`: the last log entry that has added to it, or 0. */
const LISTED_DATA_BLOB = struct({ id: u64, size: u32, isWhole: flag, lastIndex: u64 });
/** What a worker tells the scribes of the archive at `url`: it is whole through log entry `index`, with the data blobs that these entries need. */
const ARCHIVE_REPORT = struct({ url: ARCHIVE_URL, index: u64 });
const PIECE_BLOCKS = u32.refuse('a piece beyond its limits', (blocks) => blocks === 0 || blocks > MAX_PIECE_BLOCKS);

export const BLOB_CALLS = {
  /** The calls of one upload come in order on one link. The last is answered when the blob is durable. */
  beginBlob: struct({ upload: u64, blob: NEW_BLOB }),
  writeBlob: struct({ upload: u64, block: u32, ...PIECE }),
  completeBlob: struct({ upload: u64, descriptor: nullable(DESCRIPTOR) }),
  readBlob: struct({ id: BLOB_ID, block: u32, blocks: PIECE_BLOCKS }),
  askReadTokenKey: struct({}),
  readRanges: struct({ ranges: RANGES, mac: MAC }),
  markObjectVerified: struct({ id: HASH, verification: VERIFICATION }),
  discardObject: struct({ id: HASH }),
  listObjects: struct({}),
  describeObject: struct({ id: HASH }),
  /** Answered when the data blob is durable that the committed entry `plan` describes. */
  awaitDataBlob: struct({ dataBlob: u64, plan: ENTRY_ID }),
  /** Answered when the out-of-line values up to this committed entry no longer need the log. */
  keepOutOfLineValues: struct({ through: ENTRY_ID }),
  /** A leader has an out-of-line value of so many bytes, and asks how much room there is. */
  askSpace: struct({ bytes: u32 }),
  retainDataBlobs: struct({ catalog: DATA_BLOB_CATALOG }),
  archived: struct({ report: ARCHIVE_REPORT }),
  listDataBlobs: struct({}),
  /** The scribe deletes no data blob for a minute, unless this link ends or its disk is full. */
  holdDataBlobs: struct({}),
  /** The archive's copies of these cold data blobs were verified just now. The scribe deletes its own for as long as it needs the space. */
  releaseDataBlobs: struct({ ids: DATA_BLOB_IDS }),
};

export const BLOB_ANSWERS = {
  noted: struct({}),
  blobPiece: struct(PIECE),
  readTokenKey: struct({ key: bytes(u8) }),
  objectList: struct({ objects: list(u16, LISTED_OBJECT) }),
  objectDescription: struct({ descriptor: DESCRIPTOR }),
  space: struct({ bytes: u64 }),
  /** `catalog` is the newest by which the scribe has deleted. */
  dataBlobList: struct({ catalog: DATA_BLOB_CATALOG, dataBlobs: list(u32, LISTED_DATA_BLOB, MAX_DATA_BLOBS) }),
};

export type BlobCall = UnionOf<typeof BLOB_CALLS>;
export type BlobAnswer = UnionOf<typeof BLOB_ANSWERS>;
export type NewBlob = ValueOf<typeof NEW_BLOB>;
export type ListedDataBlob = ValueOf<typeof LISTED_DATA_BLOB>;
export type ArchiveReport = ValueOf<typeof ARCHIVE_REPORT>;

export const isAboutBlobs = (call: { readonly kind: string }): call is BlobCall => call.kind in BLOB_CALLS;
