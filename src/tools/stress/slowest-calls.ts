/**
 * Finds out what determines the 99th percentile of latency in a stress run. It groups the slowest calls by the fault
 * during which they ended, and notes how busy the processors were at the time.
 */
import { countsOf } from '../load/latencies.ts';
import type { StressResult } from './run.ts';
import type { FaultRecord } from './timeline.ts';

/** Stands in for a fault's name during a recovery: the time from the end of a fault until the cluster has recovered. */
export const RECOVERY = 'recovery';

/** One group of the calls that took at least as long as the 99th percentile. */
export interface SlowShare {
  /** When the calls ended: the name of the fault at that time, RECOVERY during a recovery, or null between faults. */
  readonly fault: string | null;
  /** The group's fraction of all slow calls, from 0 to 1. */
  readonly share: number;
  /** The mean processor load of the busiest host when these calls ended, from 0 to 1. 0 if no server reported it. */
  readonly busyShare: number;
}

/** Returns the fault or recovery that overlaps most with the given second of the run, or null if none overlaps. */
function faultAt(faults: readonly FaultRecord[], second: number): string | null {
  const overlap = (from: number, to: number): number => Math.min(to, second + 1) - Math.max(from, second);
  const spans = faults.flatMap(({ name, startSeconds, endSeconds, recoveredSeconds }) => [
    { name, seconds: overlap(startSeconds, endSeconds) },
    { name: RECOVERY, seconds: overlap(endSeconds, recoveredSeconds) },
  ]);
  return (
    spans.filter(({ seconds }) => seconds > 0).sort((left, right) => right.seconds - left.seconds)[0]?.name ?? null
  );
}

/** Returns the groups of slow calls, the largest first. Returns no group if no call was answered. */
export function slowestCallsOf({
  recorded: { perSecond, latencyMicros },
  faults,
  busyShares,
}: Pick<StressResult, 'recorded' | 'faults' | 'busyShares'>): SlowShare[] {
  // `sampled` counts the calls for which the processor load is known, and `busy` sums that load over these calls.
  const groups = new Map<string | null, Record<'count' | 'sampled' | 'busy', number>>();
  let total = 0;
  for (const [second, { histogram }] of perSecond.entries()) {
    const slow = countsOf(histogram).reduce(
      (sum, { micros, count }) => sum + (micros >= latencyMicros.p99 ? count : 0),
      0,
    );
    if (slow === 0) continue;
    const fault = faultAt(faults, second);
    const { count, sampled, busy } = groups.get(fault) ?? { count: 0, sampled: 0, busy: 0 };
    const share = busyShares[second] ?? 0;
    groups.set(fault, {
      count: count + slow,
      sampled: share > 0 ? sampled + slow : sampled,
      busy: busy + slow * share,
    });
    total += slow;
  }
  return [...groups]
    .map(([fault, { count, sampled, busy }]) => ({ fault, share: count / total, busyShare: busy / (sampled || 1) }))
    .sort((left, right) => right.share - left.share);
}
