/** The goal of `scriptorium tune`: the highest throughput, optionally subject to a latency limit. */
import type { Latencies, Percentile } from '../load/latencies.ts';

interface LatencyGoal {
  readonly percentile: Percentile;
  /** The percentile must be below this many microseconds. */
  readonly belowMicros: number;
  /** The goal as the user wrote it, such as `p99<2ms`. */
  readonly text: string;
}

/** A latency limit, or null if the goal is the highest throughput at any latency. */
export type Goal = LatencyGoal | null;

export const MAX_THROUGHPUT = 'max-throughput';

const PERCENTILES: Readonly<Record<string, Percentile>> = { p50: 'p50', p90: 'p90', p99: 'p99', 'p99.9': 'p999' };
const UNITS: Readonly<Record<string, number>> = { us: 1, µs: 1, ms: 1000, s: 1_000_000 };

/** Parses `max-throughput`, or a latency such as `p99<2ms`. Returns undefined for any other text. */
export function parseGoal(text: string): Goal | undefined {
  if (text === MAX_THROUGHPUT) return null;
  const [, name = '', amount = '', unit = ''] = /^(p[\d.]+) *< *(\d+(?:\.\d+)?) *(us|µs|ms|s)$/.exec(text) ?? [];
  const percentile = PERCENTILES[name];
  const belowMicros = Number(amount) * (UNITS[unit] ?? 0);
  return percentile === undefined || belowMicros === 0 ? undefined : { percentile, belowMicros, text };
}

/** Returns whether these latencies meet the goal. */
export const keeps = (goal: Goal, latencies: Latencies): boolean =>
  goal === null || latencies[goal.percentile] < goal.belowMicros;

/** Returns the percentile by which loads are compared and shown: that of the goal, and otherwise the p99. */
export const percentileOf = (goal: Goal): Percentile => goal?.percentile ?? 'p99';

export const percentileName = (goal: Goal): string => percentileOf(goal).replace('p999', 'p99.9');
