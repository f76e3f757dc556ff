/** Finds out what sets the 99th percentile of a run: when the slowest calls ended, and how busy the processors were then. */
import { countsOf } from '../load/latencies.ts';
import type { StressResult } from './run.ts';
import type { FaultRecord } from './timeline.ts';

/** Stands for the name of a fault from the end of any fault until the cluster is whole again. */
export const RECOVERY = 'recovery';

export interface SlowShare {
  /** The name of a fault, or RECOVERY. Null: the cluster was whole. */
  readonly fault: string | null;
  /** Part of all calls that took at least as long as p99, from 0 to 1. */
  readonly share: number;
  /** How busy the processors were on average when these calls ended, up to 1; 0 if no server has told. */
  readonly busyShare: number;
}

/** The fault or recovery that covers most of the second that begins at `second`, or null. */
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

/** The largest share comes first. Empty if no call was answered. */
export function slowestCallsOf({
  recorded: { perSecond, latencyMicros },
  faults,
  busyShares,
}: Pick<StressResult, 'recorded' | 'faults' | 'busyShares'>): SlowShare[] {
  const groups = new Map<string | null, Record<'count' | 'told' | 'busy', number>>();
  let total = 0;
  for (const [second, { histogram }] of perSecond.entries()) {
    const slow = countsOf(histogram).reduce(
      (sum, { micros, count }) => sum + (micros >= latencyMicros.p99 ? count : 0),
      0,
    );
    if (slow === 0) continue;
    const fault = faultAt(faults, second);
    const { count, told, busy } = groups.get(fault) ?? { count: 0, told: 0, busy: 0 };
    const share = busyShares[second] ?? 0;
    groups.set(fault, { count: count + slow, told: share > 0 ? told + slow : told, busy: busy + slow * share });
    total += slow;
  }
  return [...groups]
    .map(([fault, { count, told, busy }]) => ({ fault, share: count / total, busyShare: busy / (told || 1) }))
    .sort((left, right) => right.share - left.share);
}
