/**
 * What a typed state machine reports of its calls, and how the times of a traced call reach the caller. None of this is
 * replicated state. ../telemetry/recorder.ts explains the design.
 */
import type { Logger } from '../../../base/log.ts';
import * as codec from '../../../wire/codec.ts';
import { type CallOutcome, encodeOutcomes, STAGE_TIMES_STATUS } from './calls.ts';

const { list, struct, u16, u32, u64 } = codec;

/** One line that a command or timer has written with `context.log`. */
export interface LogLine {
  /** The name of the method that was called. */
  readonly level: keyof Logger;
  /**
   * A copy of the given fields as plain data, together with `command` and `logIndex`. A line also has `outcome` unless
   * its call returned, `isTimer` if a timer wrote it, and `trace_id` and `span_id` if its call was traced.
   */
  readonly fields: Record<string, unknown>;
  /** The given message; empty if there was none. */
  readonly message: string;
}

/** The first of several errors that have the same command, name and place. */
export interface Failure {
  /** Equal for errors that are counted together. */
  readonly kind: string;
  readonly fields: Record<string, unknown>;
  readonly message: string;
  count: number;
}

/** The time that the handler of one traced call took. `position` is the call's position in its log entry. */
interface HandlerTime {
  readonly position: number;
  readonly micros: number;
}

/** Each handler has this many slots in `TelemetryReport.counts`: one for each status, and as many again for timers. */
export const SLOTS_PER_NAME = 64;
export const FIRST_TIMER_SLOT = SLOTS_PER_NAME / 2;
/** Stands for all names that the machine does not define. It has spaces, so it is no valid name itself. */
export const UNKNOWN_NAME = 'no such command';

/** What has happened in the entries that this worker appended as leader, since the last report. */
export interface TelemetryReport {
  /** The names of the handlers, one on each line. */
  readonly names: string;
  /**
   * Three numbers for each outcome of each handler in each entry: the log index, the slot and the count. The slot is
   * `SLOTS_PER_NAME` times the position in `names`, plus the status, plus `FIRST_TIMER_SLOT` for a timer.
   */
  readonly counts: number[];
  lines?: LogLine[];
  /** How many lines were left out, because they exceeded a limit. */
  droppedLines?: number;
  failures?: Failure[];
  /** The entries that have traced calls, in log order. */
  traced?: { readonly index: number; readonly handlers: HandlerTime[] }[];
  /** Set by the service, because a restarted service gets the last report again. */
  isRead?: boolean;
}

/** Where a traced call has spent its time, by the clock of the worker that answers it. */
const STAGE_TIMES = struct({
  /** The log index of a command; 0 for a query. */
  index: u64,
  queueMicros: u32,
  replicationMicros: u32,
  machineMicros: u32,
  handlers: list(u16, struct({ position: u16, micros: u32 })),
});
export type StageTimes = codec.ValueOf<typeof STAGE_TIMES>;

export const microsOf = (millis: number): number => Math.min(2 ** 32 - 1, Math.max(0, Math.round(millis * 1000)));

/** Appends the times to an answer, as one more outcome. */
export const withStageTimes = (answer: Uint8Array, times: StageTimes): Uint8Array =>
  Buffer.concat([answer, encodeOutcomes([{ status: STAGE_TIMES_STATUS, value: STAGE_TIMES.encode(times) }])]);

/** Decodes the outcome that `withStageTimes` has appended. Returns null if the outcome is missing or malformed. */
export function stageTimesIn(outcome: CallOutcome | undefined): StageTimes | null {
  try {
    return outcome === undefined ? null : STAGE_TIMES.decode(outcome.value);
  } catch {
    return null;
  }
}
