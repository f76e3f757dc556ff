/** What a worker reports of the timers of a typed state machine. It quotes errors of users' code. */
import { formatCount, formatCounted, formatSpan, type ServiceStatus } from '../../../service.ts';

/** The timers of a typed state machine. */
export interface TimerFigures {
  readonly pending: number;
  /** When the next one is due, in milliseconds since 1970 by the log's clock. Null also while a restore holds them. */
  readonly nextMillis: number | null;
  /** How many have ever failed. The named log `failed-timers` has them. */
  readonly failed: number;
  /** How many of them nobody has trimmed from that log yet; absent if none. */
  readonly unresolved?: number;
  /** Command and error of the last failure; null if this worker has applied none since its snapshot. */
  readonly lastFailure: string | null;
}

/** What a worker reports of the timers of its state machine. */
export interface TimersStatus extends TimerFigures {
  /** Only at the leader: for how many milliseconds the next timer has been due, and why it could not be fired. */
  readonly lateMillis: number;
  readonly firingError: string | null;
}

const LATE_MILLIS = 10_000;

/** All workers have the same timers, so only the one that `leads` reports those that have failed. */
export const timersStatus = (timers: TimersStatus, leads = true): ServiceStatus => ({
  figures: timers,
  findings: [
    {
      code: 'late-timers',
      severity: 'warning',
      scope: 'cluster',
      what: timers.lateMillis < LATE_MILLIS ? null : `a timer is late by ${formatSpan(timers.lateMillis)}`,
      detail: timers.firingError ?? undefined,
      costs: 'what timers should do has not happened yet; none is lost',
      remedy: 'mend what the error names; without one, more timers are due than the workers can run',
    },
    {
      code: 'failed-timers',
      severity: 'warning',
      scope: 'cluster',
      what: leads && timers.unresolved !== undefined ? `${formatCounted(timers.unresolved, 'timer')} failed` : null,
      detail: timers.lastFailure ?? undefined,
      costs: 'their work was not done, and one that sets itself again has ended',
      remedy:
        'see them with `log read failed-timers`, mend the cause, set them again, and empty that log with `log trim`',
    },
  ],
  lines: timers.pending + timers.failed === 0 ? [] : [describe(timers)],
});

function describe({ pending, nextMillis, failed, lastFailure }: TimersStatus): string {
  const parts = [formatCounted(pending, 'pending timer')];
  if (nextMillis !== null) parts.push(`next at ${new Date(nextMillis).toISOString()}`);
  if (failed > 0) parts.push(`${formatCount(failed)} FAILED, see the named log failed-timers`);
  if (lastFailure !== null) parts.push(`last in ${lastFailure}`);
  return parts.join('; ');
}
