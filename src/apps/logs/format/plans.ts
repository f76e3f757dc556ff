/**
 * Format of the query with which the leader's flusher (../server/tiers/flusher.ts) asks the state machine for work. The
 * query and its answer are never sent over the network.
 *
 * The answer is a plan: a list of flushes, compactions and trims of named logs. One plan covers only a few logs, so the
 * flusher repeats the query until it has visited all logs in order of their names. One such pass is called a sweep.
 */

import * as codec from '../../../wire/codec.ts';
import { NAME_OR_NOTHING_FIELD } from './names.ts';
import { QUERY } from './queries.ts';
import { READER } from './readers.ts';
import { EXTENTS, LOG_IDENTITY, MOVE, RETENTION } from './tiers.ts';

const { bytes, flag, list, struct, tagged, trailing, u32, u64 } = codec;

/** The log, and the record in it, at which a sweep continues. */
const POSITION = struct({ log: NAME_OR_NOTHING_FIELD, index: u64 });
export type SweepPosition = codec.ValueOf<typeof POSITION>;

export const SWEEP_START: SweepPosition = { log: '', index: 0 };
/** Planning stops once a plan has at least this many items. A plan can end up somewhat larger. */
export const MAX_PLANNED = 1000;

export const PLAN_QUERY = tagged(
  QUERY.plan,
  struct({
    /** True: plans flushes. False: plans compactions and trims. */
    isFlush: flag,
    from: POSITION,
    /** The plan ends once it has this many bytes to copy or to read. */
    enoughBytes: u32,
    /** The size that new extents should have. */
    extentBytes: u32,
    nowMillis: u64,
    /** Ids of the data blobs that compaction should empty, by moving their extents elsewhere. */
    victims: list(u32, u64),
  }),
);
export type PlanQuery = codec.ValueOf<typeof PLAN_QUERY>;

/** One flush: records of one log to move from memory to a data blob. `content` holds the records. */
const FLUSH = struct({ move: MOVE, content: bytes(u32) });
export type Flush = codec.ValueOf<typeof FLUSH>;

/** Consecutive extents of one log to merge into one. */
const COMPACTION = struct({ ...LOG_IDENTITY, extents: EXTENTS });
export type Compaction = codec.ValueOf<typeof COMPACTION>;

/**
 * Records to drop from the start of a log. All records before `firstIndex` must go.
 *
 * The exact end of the trim may lie inside an extent. The state machine cannot read data blobs to find that end, so it
 * sets `extent`. The flusher then reads the extent, and applies `beforeMillis` and `excessBytes` to its records.
 */
const TRIM = struct({
  ...LOG_IDENTITY,
  retention: RETENTION,
  extent: EXTENTS.convert(
    ([extent]) => extent ?? null,
    (extent) => (extent === null ? [] : [extent]),
  ),
  firstIndex: u64,
  /** Drop the records that are older than this time. */
  beforeMillis: u64,
  /** Drop at least this many bytes from the start of `extent`, to bring the log within its size limit. */
  excessBytes: u64,
  /** The index of the log's newest record. `excessBytes` never drops that record. */
  lastIndex: u64,
  /** The first record that a reader holds. Neither `beforeMillis` nor `excessBytes` drops that record. */
  heldIndex: u64,
});
export type Trim = codec.ValueOf<typeof TRIM>;

/** A log whose records before `wantedIndex` should be gone, but whose slowest reader still needs some of them. */
const HELD_LOG = struct({ ...LOG_IDENTITY, wantedIndex: u64, reader: READER });
export type HeldLog = codec.ValueOf<typeof HELD_LOG>;

export const PLAN = struct({
  flushes: list(u32, FLUSH),
  compactions: list(u32, COMPACTION),
  trims: list(u32, TRIM),
  held: list(u32, HELD_LOG),
  /** The earliest time at which a record of the visited logs exceeds its maximum age; MAX_SAFE_INTEGER if none will. */
  dueMillis: u64,
  /** Where the next query should continue. Null at the end of the sweep. */
  next: trailing(POSITION, null),
});
export type Plan = codec.ValueOf<typeof PLAN>;

export const emptyPlan = () => ({
  flushes: [] as Flush[],
  compactions: [] as Compaction[],
  trims: [] as Trim[],
  held: [] as HeldLog[],
  dueMillis: Number.MAX_SAFE_INTEGER,
  next: null as SweepPosition | null,
});

/** Encodes a plan into a buffer that is large enough from the start, so that the records are copied only once. */
export const encodePlan = (plan: Plan): Uint8Array =>
  PLAN.encode(
    plan,
    plan.flushes.reduce((sum, { move, content }) => sum + content.length + move.log.length + 40, 1024),
  );
