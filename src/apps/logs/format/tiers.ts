/** Operations that say where records lie, and how long they are kept. */

import type { ByteReader } from '../../../wire/byte-reader.ts';
import * as codec from '../../../wire/codec.ts';
import { NAME_FIELD, readFields } from './names.ts';

const { custom, list, struct, u32, u64, u8, union, unlessZero } = codec;

export const TIER_OPERATION = { setRetention: 16, openDataBlob: 17, commitDataBlob: 18, cut: 19 } as const;
/** `stale`: a leader has planned the operation for a state that is no more. */
export const TIER_STATUS = { stale: 16 } as const;

/** How much of a log is kept. Older records are dropped within a few seconds. */
export interface Retention {
  /**
   * Drops records that were appended more than so many milliseconds ago.
   * @defaultValue any age
   */
  readonly maxAgeMillis?: number;
  /**
   * Keeps the newest records that fit into so many bytes, counting 12 more for each, and always the newest one.
   * @defaultValue any size
   */
  readonly maxBytes?: number;
}

export const KEEP_ALL: Retention = {};

const BOUNDS = struct({ maxAgeMillis: unlessZero(u64), maxBytes: unlessZero(u64) });
/** Most logs have no bound, and share one object for that. */
export const RETENTION = custom<Retention>((reader) => {
  const bounds = BOUNDS.read(reader);
  return bounds.maxAgeMillis === undefined && bounds.maxBytes === undefined ? KEEP_ALL : bounds;
}, BOUNDS.write);

export const LOG_IDENTITY = { log: NAME_FIELD, id: u64 };
export type LogIdentity = codec.StructOf<typeof LOG_IDENTITY>;

/** Consecutive records of one log. `oldestMillis`: the time of the first. */
const RUN = { firstIndex: u64, count: u32, bytes: u32, oldestMillis: u64 };

/** A run, and where it lies. */
const EXTENT = struct({ dataBlob: u64, offset: u32, ...RUN });
/** In place of a data blob: the records were in the tail when an out-of-line value came, and wait in memory to be flushed. */
export const IN_MEMORY = 0;
export type Extent = codec.ValueOf<typeof EXTENT> & { readonly records?: Uint8Array };

/** The state keeps very many extents, and an object that a literal has made takes less memory. */
function readExtent(reader: ByteReader): Extent {
  const { dataBlob, offset, firstIndex, count, bytes, oldestMillis } = EXTENT.read(reader);
  const extent = { dataBlob, offset, firstIndex, count, bytes, oldestMillis };
  return dataBlob === IN_MEMORY ? { records: reader.raw(bytes), ...extent } : extent;
}

export const EXTENTS = list(
  u32,
  custom(readExtent, (writer, extent) => {
    EXTENT.write(writer, extent);
    if (extent.records !== undefined) writer.raw(extent.records);
  }),
);

/** A run that has been copied into a new data blob. */
export const MOVE = struct({ ...LOG_IDENTITY, ...RUN });
export type Move = codec.ValueOf<typeof MOVE>;
/** Bytes of a move in `commitDataBlob`, besides the name of its log. */
export const MOVE_BYTES = 33;

const OPERATIONS = {
  [TIER_OPERATION.setRetention]: struct({ log: NAME_FIELD, fence: u64, retention: RETENTION }),
  /** Its answer is the id of the data blob. */
  [TIER_OPERATION.openDataBlob]: struct({}),
  /** The moves lie in the data blob one after the other. Its answer is how many were taken. */
  [TIER_OPERATION.commitDataBlob]: struct({ dataBlob: u64, moves: list(u32, MOVE) }),
  /**
   * Drops the records before `firstIndex` if the log still has that retention. If an extent lies at `dataBlob` and `offset`,
   * that record begins `skip` bytes into it and has the time `oldestMillis`, which only a reader of the data blob can know.
   */
  [TIER_OPERATION.cut]: struct({
    ...LOG_IDENTITY,
    retention: RETENTION,
    firstIndex: u64,
    dataBlob: u64,
    offset: u32,
    skip: u32,
    oldestMillis: u64,
  }),
};

export type TierOperation = codec.UnionOf<typeof OPERATIONS>;
export type SetRetention = Extract<TierOperation, { kind: typeof TIER_OPERATION.setRetention }>;
export type CommitDataBlob = Extract<TierOperation, { kind: typeof TIER_OPERATION.commitDataBlob }>;
export type Cut = Extract<TierOperation, { kind: typeof TIER_OPERATION.cut }>;

export const isTierKind = (kind: number): boolean => kind >= TIER_OPERATION.setRetention && kind <= TIER_OPERATION.cut;
export const isTierOperation = (operation: { readonly kind: number }): operation is TierOperation =>
  isTierKind(operation.kind);

export const encodeTierOperation: (operation: TierOperation) => Uint8Array = union(u8, OPERATIONS).encode;
export const readTierOperation = (kind: number, reader: ByteReader) => readFields(OPERATIONS, kind, reader);
