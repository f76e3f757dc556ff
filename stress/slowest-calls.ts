/** Finds out what sets the 99th percentile of a run: during which faults the slowest calls ended. */
import { countsOf } from '../bench/latencies.ts';
import type { Recorded } from '../bench/recorder.ts';
import type { FaultRecord } from './timeline.ts';

export interface SlowShare {
  /** Null: between faults. */
  readonly fault: string | null;
  /** Part of all calls that took at least as long as p99, from 0 to 1. */
  readonly share: number;
}

/** The fault that covers most of the second that begins at `second`, or null. */
function faultAt(faults: readonly FaultRecord[], second: number): string | null {
  const overlap = ({ startSeconds, endSeconds }: FaultRecord): number =>
    Math.min(endSeconds, second + 1) - Math.max(startSeconds, second);
  return (
    faults.filter((fault) => overlap(fault) > 0).toSorted((left, right) => overlap(right) - overlap(left))[0]?.name ??
    null
  );
}

/** The largest share comes first. Empty if no call was answered. */
export function slowestCallsOf({ perSecond, latencyMicros }: Recorded, faults: readonly FaultRecord[]): SlowShare[] {
  const counts = new Map<string | null, number>();
  let total = 0;
  for (const [second, { histogram }] of perSecond.entries()) {
    const slow = countsOf(histogram).reduce(
      (sum, { micros, count }) => sum + (micros >= latencyMicros.p99 ? count : 0),
      0,
    );
    if (slow === 0) continue;
    const fault = faultAt(faults, second);
    counts.set(fault, (counts.get(fault) ?? 0) + slow);
    total += slow;
  }
  return [...counts]
    .map(([fault, count]) => ({ fault, share: count / total }))
    .sort((left, right) => right.share - left.share);
}
