/**
 * The leader asks the state machine what there is to flush or compact, a few logs at a time in order of their names. These queries
 * never leave the worker.
 */

import * as codec from '../../../wire/codec.ts';
import { NAME_OR_NOTHING_FIELD } from './names.ts';
import { QUERY } from './queries.ts';
import { EXTENTS, LOG_IDENTITY, MOVE, RETENTION } from './tiers.ts';

const { bytes, flag, list, struct, tagged, trailing, u32, u64 } = codec;

/** How far a sweep over all logs has come. */
const POSITION = struct({ log: NAME_OR_NOTHING_FIELD, index: u64 });
export type SweepPosition = codec.ValueOf<typeof POSITION>;

export const SWEEP_START: SweepPosition = { log: '', index: 0 };
/** A plan has no more moves than this, besides those of one more log. */
export const MAX_PLANNED = 1000;

export const PLAN_QUERY = tagged(
  QUERY.plan,
  struct({
    /** True: plans flushes. False: plans compactions and trims. */
    isFlush: flag,
    /** Whether the scribes may be told to take records from their own disks. */
    isLocal: flag,
    from: POSITION,
    /** The plan ends when it has so many bytes to copy or to read. */
    enoughBytes: u32,
    extentBytes: u32,
    nowMillis: u64,
    /** Data blobs that are to be emptied. */
    victims: list(u32, u64),
  }),
);
export type PlanQuery = codec.ValueOf<typeof PLAN_QUERY>;

/** Records of a tail. `content` is a `DataBlobPlan` for them, or the records themselves. */
const FLUSH = struct({ move: MOVE, isPlan: flag, content: bytes(u32) });
export type Flush = codec.ValueOf<typeof FLUSH>;

/** Consecutive extents that are to become one. With `hasForeignEnd`, only a reader can tell how many of their bytes. */
const COMPACTION = struct({ ...LOG_IDENTITY, extents: EXTENTS, hasForeignEnd: flag });
export type Compaction = codec.ValueOf<typeof COMPACTION>;

/** What a log is to drop: all before `firstIndex`, and of `extent` also what the other fields say. */
const TRIM = struct({
  ...LOG_IDENTITY,
  retention: RETENTION,
  extent: EXTENTS.convert(
    ([extent]) => extent ?? null,
    (extent) => (extent === null ? [] : [extent]),
  ),
  firstIndex: u64,
  beforeMillis: u64,
  /** At least so many bytes, but not for this the record `lastIndex`. */
  excessBytes: u64,
  lastIndex: u64,
});
export type Trim = codec.ValueOf<typeof TRIM>;

export const PLAN = struct({
  flushes: list(u32, FLUSH),
  compactions: list(u32, COMPACTION),
  trims: list(u32, TRIM),
  /** When the next record of these logs gets too old; MAX_SAFE_INTEGER if none will. */
  dueMillis: u64,
  /** Null at the end of the sweep. */
  next: trailing(POSITION, null),
});
export type Plan = codec.ValueOf<typeof PLAN>;

export const emptyPlan = () => ({
  flushes: [] as Flush[],
  compactions: [] as Compaction[],
  trims: [] as Trim[],
  dueMillis: Number.MAX_SAFE_INTEGER,
  next: null as SweepPosition | null,
});

/** Reserves the memory at once, so that the records are copied only once. */
export const encodePlan = (plan: Plan): Uint8Array =>
  PLAN.encode(
    plan,
    plan.flushes.reduce((sum, { move, content }) => sum + content.length + move.log.length + 40, 1024),
  );
