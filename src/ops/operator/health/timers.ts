/** Whether the timers of a typed state machine fire in time. */
import { formatSpan } from '../../../base/format.ts';
import { CLUSTER, type Facts, leaderIn } from './facts.ts';
import type { Found } from './findings.ts';

const LATE_MILLIS = 10_000;

export function checkTimers(facts: Facts): readonly Found[] {
  const timers = leaderIn(facts)?.timers;
  if (timers === undefined || timers.lateMillis < LATE_MILLIS) return [];
  const what = `a timer is late by ${formatSpan(timers.lateMillis)}`;
  return [
    { code: 'late-timers', where: CLUSTER, what, ...(timers.firingError !== null && { detail: timers.firingError }) },
  ];
}
