/**
 * The types that describe rollbacks of migrations. A typed state machine keeps its state from before a migration, and
 * records the calls that follow. In a rollback, the old code takes that state and replays those calls.
 */
import { encodeValue } from '../values/index.ts';
import { TYPED_QUERY } from './calls.ts';

/**
 * What a rollback does with a call or with a pending timer.
 *
 * A call is one run of a command or timer that took effect after the migration. A call has one of three fates:
 * - `replayed`: the old code runs the call again, with the same result, events and timers.
 * - `differs`: the old code runs the call again, but the validated input, the result, the events or the timers differ.
 *   Only the changes to the state come from this second run. The first run's result, events and timers stay valid.
 * - `lost`: the old code cannot run the call, so the call's changes to the state are lost.
 *
 * A pending timer is `stranded` if the old code cannot run it. The timer stays, and fails when it is due.
 */
export type RollbackFate = 'replayed' | 'differs' | 'lost' | 'stranded';

/** All calls of one command or timer that have the same fate, for the same reason. */
export interface RollbackGroup {
  /** The name of the command or timer. */
  readonly name: string;
  /** What the rollback does to these calls. */
  readonly fate: RollbackFate;
  /** The reason for this fate, for people to read; empty for `replayed`. */
  readonly why: string;
  /** How many calls there are. */
  readonly count: number;
}

/** One call that is `lost` or `differs`. */
export interface RollbackCall<Input = unknown> extends Omit<RollbackGroup, 'count'> {
  /** The index of the call's log entry. */
  readonly index: number;
  /** The call's idempotency key; empty if it had none. */
  readonly key: string;
  /** What the command or timer was called with. */
  readonly input: Input;
}

/** What a rollback would do, or has done. */
export interface RollbackReport<Input = unknown> {
  /** The version of the state before the rollback. */
  readonly from: number;
  /** The version of the state after the rollback. */
  readonly to: number;
  /** The number of calls for each name, fate and reason. Unlike `calls`, this list is complete. */
  readonly groups: readonly RollbackGroup[];
  /** The recorded calls that are lost, then those that differ, each in log order. The list is cut off at 1.5 MiB. */
  readonly calls: readonly RollbackCall<Input>[];
}

/** Describes one state that is kept from before a migration. */
export interface KeptStateStats {
  readonly version: number;
  /** The file and hash of the bundle that last ran on this state. Null if the machine does not run in a cluster. */
  readonly code: { readonly file: string; readonly hash: string } | null;
  /**
   * When the state will be dropped, by the log's clock. Null right after the migration: the state's lifetime begins
   * only when the leader's next internal command `expire` is applied.
   */
  readonly untilMillis: number | null;
  /** The size of the kept state and its recorded calls. */
  readonly bytes: number;
  /** How many calls were recorded between this migration and the next. */
  readonly recorded: number;
  /** How many further calls were only counted, because `rollback.maxCalls` was reached. A rollback loses these. */
  readonly unrecorded: number;
}

/** The answer to the query `rollback`. */
export interface RollbackAnswer<Input = Uint8Array> {
  readonly version: number;
  readonly kept: readonly KeptStateStats[];
  /** The report of the rollback that led to this version, or null. The inputs of its calls are sent encoded. */
  readonly last: RollbackReport<Input> | null;
}

/**
 * The plan of a rollback that the operator has approved. A dry run checks that the rollback causes no kind of loss or
 * difference that is missing from `groups`. The counts may have grown since the approval.
 */
export type ApprovedPlan = Omit<RollbackReport, 'calls'>;

export const encodeApprovedPlan = ({ from, to, groups }: ApprovedPlan): Uint8Array =>
  Buffer.concat([Uint8Array.of(TYPED_QUERY.approvedPlan), encodeValue({ from, to, groups })]);

export const groupKey = ({ name, fate, why }: Omit<RollbackGroup, 'count'>): string => `${name} ${fate} ${why}`;
