/**
 * Binary format of two groups of operations on named logs. The first group sets and enforces a log's retention. With
 * the second, the leader's flusher moves records from memory to data blobs, and from one data blob to another.
 *
 * This file also defines `Extent`, which locates consecutive records of one log in a data blob. See
 * docs/internals/log-storage.md.
 */

import type { ByteReader } from '../../../wire/byte-reader.ts';
import * as codec from '../../../wire/codec.ts';
import { NAME_FIELD, readFields } from './names.ts';

const { custom, list, struct, u32, u64, u8, union, unlessZero } = codec;

export const TIER_OPERATION = { setRetention: 16, openDataBlob: 17, commitDataBlob: 18, cut: 19 } as const;
/** `stale` means that the state has changed since the leader planned the operation, which therefore had no effect. */
export const TIER_STATUS = { stale: 16 } as const;

/** How much of a log is kept. Older records are dropped within a few seconds, once no reader holds them. */
export interface Retention {
  /**
   * Drops records that were appended more than this many milliseconds ago.
   * @defaultValue any age
   */
  readonly maxAgeMillis?: number;
  /**
   * Keeps the newest records that fit into this many bytes. Each record counts as its size plus 12 bytes. The newest
   * record is always kept.
   * @defaultValue any size
   */
  readonly maxBytes?: number;
}

export const KEEP_ALL: Retention = {};

const BOUNDS = struct({ maxAgeMillis: unlessZero(u64), maxBytes: unlessZero(u64) });
/** Codec of a retention. Most logs have no limits, and all of those share the object KEEP_ALL to save memory. */
export const RETENTION = custom<Retention>((reader) => {
  const bounds = BOUNDS.read(reader);
  return bounds.maxAgeMillis === undefined && bounds.maxBytes === undefined ? KEEP_ALL : bounds;
}, BOUNDS.write);

export const LOG_IDENTITY = { log: NAME_FIELD, id: u64 };
export type LogIdentity = codec.StructOf<typeof LOG_IDENTITY>;

/** A run is some consecutive records of one log. `oldestMillis` is the time of its first record. */
const RUN = { firstIndex: u64, count: u32, bytes: u32, oldestMillis: u64 };

/** An extent is a run together with its place in a data blob. */
const EXTENT = struct({ dataBlob: u64, offset: u32, ...RUN });
/**
 * An extent whose `dataBlob` has this value is not in a data blob yet, and holds its records in memory.
 *
 * Such extents keep a named log in order:
 * 1. All extents must be older than the unflushed records in the log's tail.
 * 2. An out-of-line value becomes an extent as soon as it is appended.
 * 3. So before that append, the tail is turned into in-memory extents.
 */
export const IN_MEMORY = 0;
export type Extent = codec.ValueOf<typeof EXTENT> & { readonly records?: Uint8Array };

/** Decodes an extent. It is rebuilt as an object literal, which takes less memory in V8 than what the codec returns. */
function readExtent(reader: ByteReader): Extent {
  const { dataBlob, offset, firstIndex, count, bytes, oldestMillis } = EXTENT.read(reader);
  const extent = { dataBlob, offset, firstIndex, count, bytes, oldestMillis };
  return dataBlob === IN_MEMORY ? { records: reader.raw(bytes), ...extent } : extent;
}

/** An extent, followed by its records if it is in memory. */
export const EXTENT_WITH_RECORDS = custom(readExtent, (writer, extent) => {
  EXTENT.write(writer, extent);
  if (extent.records !== undefined) writer.raw(extent.records);
});

export const EXTENTS = list(u32, EXTENT_WITH_RECORDS);

/** A run that has been copied into a new data blob. */
export const MOVE = struct({ ...LOG_IDENTITY, ...RUN });
export type Move = codec.ValueOf<typeof MOVE>;
/** The encoded size of one move in `commitDataBlob`, in bytes, not counting the name of its log. */
export const MOVE_BYTES = 33;

const OPERATIONS = {
  [TIER_OPERATION.setRetention]: struct({ log: NAME_FIELD, fence: u64, retention: RETENTION }),
  /** Allocates the id of a new data blob, and answers with that id. */
  [TIER_OPERATION.openDataBlob]: struct({}),
  /** Declares that the runs in `moves` lie back to back in the data blob. Answers with how many moves were accepted. */
  [TIER_OPERATION.commitDataBlob]: struct({ dataBlob: u64, moves: list(u32, MOVE) }),
  /**
   * Drops the records before `firstIndex`, provided that the log still has this `retention`, and that no reader holds
   * one of them.
   *
   * The other fields matter if the record `firstIndex` lies in the middle of an extent, which must then be shortened.
   * The state machine cannot read data blobs, so the leader has read the extent and says where to cut it:
   * - `dataBlob` and `offset` identify the extent. If it has since been moved, it is not shortened.
   * - `skip` is the number of bytes in the extent before the record `firstIndex`.
   * - `oldestMillis` is the time of that record.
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
