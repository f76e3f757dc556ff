/** What a typed state machine tells of the states that it keeps from before its migrations, and of going back to one. */
import { encodeValue } from '../values/index.ts';
import { TYPED_QUERY } from './calls.ts';

/**
 * What a rollback does with commands and timers that have taken effect since the migration.
 * - `replayed`: the old code runs them again, and comes to the same result, events and timers.
 * - `differs`: it runs them again, and comes to something else. Only the state follows it.
 * - `lost`: it cannot run them, so the state loses their changes.
 * - `stranded`: pending timers that it cannot run. They stay, and fail when they are due.
 */
export type RollbackFate = 'replayed' | 'differs' | 'lost' | 'stranded';

/** All calls of one command or timer that have the same fate, for the same reason. */
export interface RollbackGroup {
  /** The name of the command or timer. */
  readonly name: string;
  /** What the rollback does to these calls. */
  readonly fate: RollbackFate;
  /** In words; empty for `replayed`. */
  readonly why: string;
  /** How many calls there are. */
  readonly count: number;
}

/** One call that is `lost` or `differs`. */
export interface RollbackCall<Input = unknown> extends Omit<RollbackGroup, 'count'> {
  /** Of its log entry. */
  readonly index: number;
  /** Its idempotency key; empty if it had none. */
  readonly key: string;
  /** What the command or timer was called with. */
  readonly input: Input;
}

/** What a rollback would do, or has done. */
export interface RollbackReport<Input = unknown> {
  /** The version of the state before it. */
  readonly from: number;
  /** The version after it. */
  readonly to: number;
  /** Counts every call. */
  readonly groups: readonly RollbackGroup[];
  /** The recorded calls that are lost, then those that differ, each in log order, as far as 1.5 MiB hold them. */
  readonly calls: readonly RollbackCall<Input>[];
}

export interface KeptStateStats {
  readonly version: number;
  /** The code that last ran on this state; null outside a cluster. */
  readonly code: { readonly file: string; readonly hash: string } | null;
  /** By the log's clock; null until an entry has told the time. */
  readonly untilMillis: number | null;
  readonly bytes: number;
  /** Calls from this migration to the next. */
  readonly recorded: number;
  readonly unrecorded: number;
}

export interface RollbackStats {
  /** The oldest first. */
  readonly kept: readonly KeptStateStats[];
  /** When the command `expire` has something to do; null if never. */
  readonly nextMillis: number | null;
}

/** The answer to the query `rollback`. */
export interface RollbackAnswer<Input = Uint8Array> {
  readonly version: number;
  readonly kept: readonly KeptStateStats[];
  /** The rollback that has led to this version. Its inputs travel in the value format. */
  readonly last: RollbackReport<Input> | null;
}

/** The value of the query `approvedPlan`: the part of a plan that a rollback must keep to. */
export type ApprovedPlan = Omit<RollbackReport, 'calls'>;

export const encodeApprovedPlan = ({ from, to, groups }: ApprovedPlan): Uint8Array =>
  Buffer.concat([Uint8Array.of(TYPED_QUERY.approvedPlan), encodeValue({ from, to, groups })]);

export const groupKey = ({ name, fate, why }: Omit<RollbackGroup, 'count'>): string => `${name} ${fate} ${why}`;
