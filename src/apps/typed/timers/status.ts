/**
 * The status lines, dashboard tile and alarms with which a worker reports on the timers of a typed state machine. They
 * may quote error messages from the user's code.
 */
import type { AlarmKind, Alarms } from '../../../base/alarms/alarms.ts';
import { formatCount, formatCounted, formatSpan } from '../../../base/format.ts';
import type { ServiceStatus, StatusTile } from '../../../net/status/services.ts';

/** Statistics about the timers of a typed state machine. */
export interface TimerStats {
  /** How many timers are set and have not fired yet. */
  readonly pending: number;
  /**
   * When the next timer is due, in milliseconds since 1970 by the log's clock. Null if no timer is pending, or if
   * timers are on hold after a restore from an archive.
   */
  readonly nextMillis: number | null;
  /** The total number of times that a timer's handler has failed. */
  readonly failed: number;
  /** How many timers failed at their latest attempt, whether they will be retried or not. Absent if there are none. */
  readonly unresolved?: number;
  /** The handler's name and the error of the last failure; null if there was none. */
  readonly lastFailure: string | null;
}

/** What a worker reports about the timers of its state machine. */
export interface TimersStatus extends TimerStats {
  /** For how many milliseconds the next timer has been overdue. Always 0 on a worker that is not the leader. */
  readonly lateMillis: number;
  /** Why the leader could not fire an overdue timer; null if there is no such problem. */
  readonly firingError: string | null;
}

/**
 * What the state machine reports to the service that fires the timers. `mustWait` means that timers are paused because
 * named logs hold too many records in memory. A flush of those logs ends the pause.
 */
export type TimersReport = TimerStats & { readonly mustWait?: true };

const LATE_MILLIS = 10_000;

const LATE_TIMERS: AlarmKind = {
  code: 'late-timers',
  severity: 'warning',
  scope: 'cluster',
  costs: 'the work of the overdue timers is delayed; no timer is lost',
  remedy: 'fix what the error names; if there is no error, more timers are due than the workers can run',
};

const FAILED_TIMERS: AlarmKind = {
  code: 'failed-timers',
  severity: 'warning',
  scope: 'cluster',
  costs: 'the work of these timers is not done, and a repeating timer has stopped',
  remedy: 'list the timers with `timers failed`, fix the cause, and run `timers retry`, or `timers drop`',
};

/**
 * Raises or clears the alarms for late and for failed timers. Only the leader raises them: it fires the timers, and the
 * other workers would just report the same failures again.
 */
export function updateTimersAlarms(alarms: Alarms, timers: TimersStatus | undefined, leads: boolean): void {
  const lateMillis = timers?.lateMillis ?? 0;
  const late = lateMillis < LATE_MILLIS ? null : `a timer is late by ${formatSpan(lateMillis)}`;
  alarms.update(LATE_TIMERS, late, { cause: timers?.firingError });
  const unresolved = leads ? timers?.unresolved : undefined;
  const failed = unresolved === undefined ? null : `${formatCounted(unresolved, 'timer')} failed`;
  alarms.update(FAILED_TIMERS, failed, { cause: timers?.lastFailure });
}

export const timersStatus = (timers: TimersStatus): ServiceStatus => ({
  stats: timers,
  tiles: [tileOf(timers)],
  lines: timers.pending + (timers.unresolved ?? 0) === 0 ? [] : [describe(timers)],
});

function describe({ pending, nextMillis, unresolved, lastFailure }: TimersStatus): string {
  const parts = [formatCounted(pending, 'pending timer')];
  if (nextMillis !== null) parts.push(`next at ${new Date(nextMillis).toISOString()}`);
  if (unresolved !== undefined)
    parts.push(`${formatCount(unresolved)} FAILED, see \`timers failed\``, `last failure in ${lastFailure}`);
  return parts.join('; ');
}

function tileOf({ pending, unresolved, lateMillis }: TimersStatus): StatusTile {
  const notes = [
    ...(unresolved === undefined ? [] : [`${formatCount(unresolved)} failed`]),
    ...(lateMillis < LATE_MILLIS ? [] : [`late by ${formatSpan(lateMillis)}`]),
  ];
  return {
    label: 'Pending timers',
    value: formatCount(pending),
    note: notes.join(', ') || 'none failing or late',
    health: notes.length === 0 ? 'good' : 'warning',
  };
}
