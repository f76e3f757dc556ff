/**
 * Defines an answer: one of the headline results of a benchmark run, such as the highest rate or a p99 latency. Each
 * answer has a confidence interval, so that a comparison of two runs can tell a real difference from noise.
 */
import { mean } from '../../base/statistics.ts';
import type { Limit } from './limit.ts';
import type { BenchReport } from './report.ts';

export interface Answer {
  /**
   * A label, a colon, and the conditions of the measurement, such as `Written: records of 64 KiB`. Answers of two runs are
   * compared only if their names are equal.
   */
  readonly name: string;
  /** Which result of a search this answer is. Absent for fixed and sustained loads. */
  readonly kind?: 'maximum' | 'within-p99' | 'queue-depth-1' | 'written' | 'read';
  /** The number of calls behind a latency. Absent for other units. */
  readonly samples?: number;
  readonly unit: 'writes/s' | 'entries/s' | 'bytes/s' | 'µs';
  readonly value: number;
  /**
   * The 95 % confidence interval of `value`. For a rate within the p99, it runs from a clear pass to an overload instead.
   * Null if the measurement was too short.
   */
  readonly range: readonly [low: number, high: number] | null;
  /** The start time of the load that gave this answer. It identifies that load in `BenchRun.steps`. */
  readonly time: string;
  /** The bottleneck. Null if the load reached none, or if another answer from the same load already reports it. */
  readonly limit: Limit | null;
}

/**
 * Student's t for 95 % confidence. `STUDENT[n]` is the value for a mean of n samples, so for n - 1 degrees of freedom.
 * The first two elements are placeholders.
 */
const STUDENT = [0, 0, 12.71, 4.3, 3.18, 2.78, 2.57];
/** A measurement of fewer seconds than this gets no confidence interval. */
export const MIN_RANGE_SECONDS = 3;

/**
 * Returns the 95 % confidence interval around `value`, or null if there is too little data.
 *
 * Adjacent seconds are not independent, because a slow fsync or another busy process affects several in a row. So the
 * seconds are grouped into a few long blocks, whose means are treated as independent (the method of batch means).
 *
 * @param value The result of the whole measurement, such as a rate or a p99 latency.
 * @param seconds The same metric, measured separately for each second.
 */
export function rangeOf(value: number, seconds: readonly number[]): Answer['range'] {
  const length = Math.min(seconds.length, STUDENT.length - 1);
  const start = (block: number): number => Math.round((block * seconds.length) / length);
  const blocks = Array.from({ length }, (_, block) => mean(seconds.slice(start(block), start(block + 1))));
  const middle = mean(blocks);
  if (length < MIN_RANGE_SECONDS || middle === 0) return null;
  const error = Math.sqrt(mean(blocks.map((block) => (block / middle - 1) ** 2)) / (length - 1));
  const factor = Math.exp(STUDENT[length]! * error);
  return [value / factor, value * factor];
}

/** Names the latency of a fixed load. Reports of different builds are compared by these names, so they must not change. */
export const latencyNameOf = (percentile: 'p50' | 'p99', load: string): string => `Latency, ${percentile}: ${load}`;

/** Whether an answer is the p99 latency of a fixed load. */
export const isP99 = ({ name }: Answer): boolean => name.startsWith(latencyNameOf('p99', ''));

/** Makes an answer from one metric of a measured load. */
export function answerOf(
  name: string,
  metric: Exclude<Answer['unit'], 'µs'> | 'p50' | 'p99',
  step: BenchReport,
): Answer {
  const { time, load, result, limit } = step;
  const isLatency = metric === 'p50' || metric === 'p99';
  const value = isLatency
    ? result.latencyMicros[metric]
    : result.throughput * (metric === 'bytes/s' ? load.blockSize : 1);
  const seconds = result.perSecond.map((it) => (isLatency ? it[`${metric}Micros`] : it.acknowledged));
  const answer = { name, value, range: rangeOf(value, seconds), time, limit };
  return isLatency ? { ...answer, unit: 'µs', samples: result.latencyMicros.count } : { ...answer, unit: metric };
}
