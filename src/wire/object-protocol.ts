/** The requests with which objects and packs are stored on a scribe and read from it, and their replies. */

import { badFrame } from './byte-reader.ts';
import {
  bytes,
  choice,
  custom,
  flag,
  list,
  rest,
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
import { HASH, UUID } from './fields.ts';
import { FRAME_HEADER_BYTES } from './frame.ts';
import { DESCRIPTOR, descriptorOf, idOf, manifestOf, type ObjectId, PROOF, type Proof } from './objects.ts';
import { MAX_PACKS, MAX_PIECE_BLOCKS, PACK_CATALOG } from './pack.ts';
import { SNAPSHOT_BLOCK_BYTES, type Snapshot } from './snapshot.ts';
import { MAC, RANGES } from './ticket.ts';

/** A bundle or a proven snapshot that a scribe has. */
export interface ListedObject {
  readonly id: ObjectId;
  /** False if the scribe knows of damage in it. */
  readonly isWhole: boolean;
  /** See `codeHashOf`. */
  readonly codeHash: string | null;
  /** Null for a bundle. */
  readonly proven: { readonly snapshot: Snapshot; readonly proof: Proof } | null;
}

const LISTED_OBJECT = struct({
  isWhole: flag,
  object: union(choice(['bundle', 'snapshot']), {
    bundle: struct({ id: HASH, codeHash: UUID }),
    snapshot: struct({ descriptor: DESCRIPTOR, proof: PROOF }),
  }),
}).convert<ListedObject>(
  ({ isWhole, object }) => {
    if (object.kind === 'bundle') return { id: object.id, isWhole, codeHash: object.codeHash, proven: null };
    const snapshot = manifestOf(object.descriptor);
    if (snapshot === null) throw badFrame('a proof for what is no snapshot');
    return { id: idOf(object.descriptor), isWhole, codeHash: null, proven: { snapshot, proof: object.proof } };
  },
  ({ id, isWhole, codeHash, proven }) => ({
    isWhole,
    object:
      proven === null
        ? { kind: 'bundle', id, codeHash: codeHash ?? '' }
        : { kind: 'snapshot', descriptor: descriptorOf(proven.snapshot), proof: proven.proof },
  }),
);

export const PIECE_HEADROOM_BYTES = FRAME_HEADER_BYTES + 8;

/** Is not sent. If true, PIECE_HEADROOM_BYTES in front of the reply's bytes are free for the head of its frame. */
const HAS_HEADROOM = custom<true | undefined>(
  () => undefined,
  () => {},
);
const BLOCK = rest.refuse('a block beyond its limit', ({ length }) => length > SNAPSHOT_BLOCK_BYTES);

/** A link carries one upload at a time: its blocks in order from number 0, then `completeObject`. */
export const OBJECT_CALLS = {
  writeBlock: struct({ block: u32, bytes: BLOCK }),
  completeObject: struct({ descriptor: DESCRIPTOR }),
  proveObject: struct({ id: HASH, proof: PROOF }),
  discardObject: struct({ id: HASH }),
  listObjects: struct({}),
  describeObject: struct({ id: HASH }),
  readBlock: struct({ id: HASH, block: u32 }),
};

export const OBJECT_ANSWERS = {
  /** Answers every change. Except for `discardObject`, it is sent when the change is durable. */
  objectStored: struct({}),
  objectList: struct({ objects: list(u16, LISTED_OBJECT) }),
  objectDescription: struct({ descriptor: DESCRIPTOR }),
  objectBlock: struct({ bytes: BLOCK, hasHeadroom: HAS_HEADROOM }),
};

/** `isDamaged`: the scribe knows of damage in its copy. */
const LISTED_PACK = struct({ id: u64, size: u32, isDamaged: flag });
/** What a worker tells the scribes of the archive at `url`: it is whole through log entry `index`, with the packs that these entries need. */
const ARCHIVE_REPORT = struct({ url: ARCHIVE_URL, index: u64 });
const PIECE_BLOCKS = u32.refuse('a piece beyond its limits', (blocks) => blocks === 0 || blocks > MAX_PIECE_BLOCKS);

export const PACK_CALLS = {
  /** The pieces of a pack come in order on one link. The last one is answered when the pack is durable. */
  writePack: struct({ pack: u64, piece: rest }),
  /** Answered when the pack is durable. */
  assemblePack: struct({ pack: u64, plan: rest }),
  readPack: struct({ pack: u64, block: u32, blocks: PIECE_BLOCKS }),
  retainPacks: struct({ catalog: PACK_CATALOG }),
  archived: struct({ report: ARCHIVE_REPORT }),
  listPacks: struct({}),
  /** The scribe deletes no pack for a minute, unless this link ends or its disk is full. */
  holdPacks: struct({}),
};

export const PACK_ANSWERS = {
  packsNoted: struct({}),
  packPiece: struct({ piece: rest, hasHeadroom: HAS_HEADROOM }),
  /** `catalog` is the newest by which the scribe has deleted. */
  packList: struct({ catalog: PACK_CATALOG, packs: list(u32, LISTED_PACK, MAX_PACKS) }),
};

export const TICKET_CALLS = {
  askTicketKey: struct({}),
  readRanges: struct({ ranges: RANGES, mac: MAC }),
};

export const TICKET_ANSWERS = {
  ticketKey: struct({ key: bytes(u8) }),
  packRanges: struct({ bytes: rest, hasHeadroom: HAS_HEADROOM }),
};

export type ObjectCall = UnionOf<typeof OBJECT_CALLS>;
export type ObjectAnswer = UnionOf<typeof OBJECT_ANSWERS>;
export type PackCall = UnionOf<typeof PACK_CALLS>;
export type PackAnswer = UnionOf<typeof PACK_ANSWERS>;
export type ListedPack = ValueOf<typeof LISTED_PACK>;
export type ArchiveReport = ValueOf<typeof ARCHIVE_REPORT>;

export const isAboutPacks = (call: { readonly kind: string }): call is PackCall => call.kind in PACK_CALLS;

/** True for packs too. */
export const isAboutObjects = (call: { readonly kind: string }): call is ObjectCall | PackCall =>
  call.kind in OBJECT_CALLS || isAboutPacks(call);
