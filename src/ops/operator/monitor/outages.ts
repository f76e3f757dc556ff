/** Finds the times in which writes had to wait for long: for a quorum, or for a leader. */
import type { WorkerStatus } from '../../../net/status/status.ts';
import type { LeaderChange, TimelineEvent } from './timeline.ts';

/** A wait at least this long is an outage. */
const OUTAGE_MILLIS = 1000;

interface Wait {
  /** Since its end. */
  readonly ageMillis: number;
  readonly lastedMillis: number;
  readonly label: string;
}

const seconds = (millis: number): string => `${(millis / 1000).toFixed(1)} s`;

/** Scribes that hang keep their links. The leader knows only in which interval its slow batches were committed. */
function slowCommitsOf({ history }: WorkerStatus): Wait[] {
  const { maxMicros, intervalMillis, ageMillis } = history.activity;
  const isSlow = [...maxMicros.map((micros) => micros >= OUTAGE_MILLIS * 1000), false];
  return maxMicros.flatMap((micros, first) => {
    if (!isSlow[first] || isSlow[first - 1] === true) return [];
    const end = isSlow.indexOf(false, first);
    return {
      ageMillis: ageMillis + (maxMicros.length - end + 0.5) * intervalMillis,
      lastedMillis: micros / 1000 + (end - first - 1) * intervalMillis,
      label: `writes waited ${seconds(Math.max(...maxMicros.slice(first, end)) / 1000)}`,
    };
  });
}

/** From when a leader had lost its links to a majority of `scribeIds`, until they were back or another worker led. */
function lostQuorumsOf({ workerId, history }: WorkerStatus, scribeIds: readonly string[]): Wait[] {
  const waits: Wait[] = [];
  const lost = new Set<string>();
  let leads = false;
  let since: number | null = null;
  for (const { kind, who, detail, ageMillis } of history.events) {
    if (detail === 'worker') continue; // in a node, it has the name of the scribe
    if (kind === 'leader') leads = who === workerId;
    if (kind === 'lost' && scribeIds.includes(who)) lost.add(who);
    if (kind === 'linked') lost.delete(who);
    if (leads && lost.size > 0 && 2 * lost.size >= scribeIds.length) since ??= ageMillis;
    else if (since !== null) {
      waits.push({ ageMillis, lastedMillis: since - ageMillis, label: `no quorum for ${seconds(since - ageMillis)}` });
      since = null;
    }
  }
  return waits;
}

const leaderlessOf = ({ gapMillis, ageMillis, how }: LeaderChange): Wait[] =>
  gapMillis === null || how === 'handed over'
    ? []
    : [{ ageMillis, lastedMillis: gapMillis, label: `no leader for ${seconds(gapMillis)}` }];

const overlap = (one: Wait, other: Wait): boolean =>
  one.ageMillis < other.ageMillis + other.lastedMillis && other.ageMillis < one.ageMillis + one.lastedMillis;

/** One outage can show in several ways. Only the longest of those is told. */
export function outagesOf(
  workers: readonly WorkerStatus[],
  scribeIds: readonly string[],
  changes: readonly LeaderChange[],
): TimelineEvent[] {
  const waits = [
    ...workers.flatMap((worker) => [...slowCommitsOf(worker), ...lostQuorumsOf(worker, scribeIds)]),
    ...changes.flatMap(leaderlessOf),
  ]
    .filter(({ lastedMillis }) => lastedMillis >= OUTAGE_MILLIS)
    .sort((left, right) => right.lastedMillis - left.lastedMillis);
  return waits
    .filter((wait, at) => !waits.slice(0, at).some((longer) => overlap(wait, longer)))
    .map(({ ageMillis, lastedMillis, label }) => ({
      kind: 'outage',
      ageMillis: ageMillis + lastedMillis,
      lastedMillis,
      label,
      text: `outage: ${label}`,
    }));
}
