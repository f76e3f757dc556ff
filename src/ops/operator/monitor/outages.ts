/**
 * Finds outages in the recent history that the servers report: periods in which writes had to wait long for a quorum or
 * for a leader. The dashboard shows them in its timeline and charts.
 */
import type { WorkerStatus } from '../../../net/status/status.ts';
import type { LeaderChange, TimelineEvent } from './timeline.ts';

/** A wait at least this long is an outage. */
const OUTAGE_MILLIS = 1000;

/** A period in which writes had to wait. */
interface Wait {
  /** How long ago the wait ended. */
  readonly ageMillis: number;
  readonly lastedMillis: number;
  readonly label: string;
}

const seconds = (millis: number): string => `${(millis / 1000).toFixed(1)} s`;

/**
 * Returns the waits that show up as slow commits. This is how outages due to hung scribes are found. A hung scribe's
 * link stays open, so the leader's history has no event about it.
 *
 * The history divides time into equal intervals, and records only the longest commit of each. Consecutive intervals
 * with a slow commit count as one wait. Its start and end are estimated from the positions of those intervals.
 */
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

/**
 * Returns the periods in which this worker led, but had lost its links to at least half of the scribes. A period ends
 * when enough links are back, or when another worker leads.
 */
function lostQuorumsOf({ workerId, history }: WorkerStatus, scribeIds: readonly string[]): Wait[] {
  const waits: Wait[] = [];
  const lost = new Set<string>();
  let leads = false;
  let since: number | null = null;
  for (const { kind, who, detail, ageMillis } of history.events) {
    if (detail === 'worker') continue; // ignore links to workers: a node's worker has the same id as its scribe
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

/** Returns the leaderless period before a leader change, unless its length is unknown or the change was a handover. */
const leaderlessOf = ({ gapMillis, ageMillis, how }: LeaderChange): Wait[] =>
  gapMillis === null || how === 'handed over'
    ? []
    : [{ ageMillis, lastedMillis: gapMillis, label: `no leader for ${seconds(gapMillis)}` }];

const overlap = (one: Wait, other: Wait): boolean =>
  one.ageMillis < other.ageMillis + other.lastedMillis && other.ageMillis < one.ageMillis + one.lastedMillis;

/**
 * Returns the outages as timeline events. One outage can be detected in several ways, so where waits overlap, only the
 * longest is kept.
 */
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
