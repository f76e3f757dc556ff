/** Finds the times in which writes had to wait for long: for a quorum, or for a leader. */
import { formatMicros } from '../../base/format.ts';
import type { Activity } from '../../status/event-history.ts';
import type { LeaderChange, TimelineEvent } from './timeline.ts';

/** A wait at least this long is an outage. */
const OUTAGE_MILLIS = 1000;

const outage = (endAgeMillis: number, lastedMillis: number, label: string, text: string): TimelineEvent => ({
  kind: 'outage',
  ageMillis: endAgeMillis + lastedMillis,
  lastedMillis,
  label,
  text: `outage: ${text}`,
});

/** A leader knows only in which interval its slow batches were committed. Adjacent intervals make one outage. */
function slowCommitsOf({ p99Micros, intervalMillis, ageMillis }: Activity): TimelineEvent[] {
  const isSlow = [...p99Micros.map((micros) => micros >= OUTAGE_MILLIS * 1000), false];
  return p99Micros.flatMap((micros, first) => {
    if (!isSlow[first] || isSlow[first - 1] === true) return [];
    const end = isSlow.indexOf(false, first);
    const endAgeMillis = ageMillis + (p99Micros.length - end + 0.5) * intervalMillis;
    const lastedMillis = micros / 1000 + (end - first - 1) * intervalMillis;
    const label = `writes waited ${formatMicros(Math.max(...p99Micros.slice(first, end)))}`;
    return [outage(endAgeMillis, lastedMillis, label, `${label} for a quorum of scribes`)];
  });
}

function leaderlessOf({ gapMillis, ageMillis, how }: LeaderChange): TimelineEvent[] {
  if (gapMillis === null || gapMillis < OUTAGE_MILLIS || how === 'handed over') return [];
  const label = `no leader for ${formatMicros(gapMillis * 1000)}`;
  return [outage(ageMillis, gapMillis, label, label)];
}

/** `activities`: of the workers. */
export const outagesOf = (activities: readonly Activity[], changes: readonly LeaderChange[]): TimelineEvent[] => [
  ...activities.flatMap(slowCommitsOf),
  ...changes.flatMap(leaderlessOf),
];
