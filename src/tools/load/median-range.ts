/** A confidence interval for the median of measurements, such as the ratios of two things that have taken turns. */
import { median } from '../../base/statistics.ts';

export interface Range {
  readonly median: number;
  readonly min: number;
  readonly max: number;
}

/** With fewer values than this, the interval is unbounded. */
export const MIN_VALUES = 6;
/** The highest acceptable probability that the true median lies outside the interval. */
const TOLERANCE = 0.05;

/**
 * Returns an interval that contains the true median with a probability of at least 95 %, for any distribution. It uses
 * the sign test: each value lies above or below the true median with equal probability, like a coin toss. The interval
 * runs from the k-th lowest to the k-th highest value, for the largest k that still gives 95 %. With fewer than six
 * values there is no such k, and the interval is unbounded.
 */
export function rangeOfMedian(values: readonly number[]): Range {
  const sorted = values.toSorted((left, right) => left - right);
  const count = sorted.length;
  let outside = 0;
  let skipped = 0;
  // The probability that exactly `skipped` of the values lie below the true median.
  let exactly = 2 ** -count;
  while (2 * (outside + exactly) <= TOLERANCE) {
    outside += exactly;
    exactly *= (count - skipped) / (skipped + 1);
    skipped += 1;
  }
  return {
    median: median(sorted) ?? Number.NaN,
    min: skipped === 0 ? Number.NEGATIVE_INFINITY : sorted[skipped - 1]!,
    max: skipped === 0 ? Number.POSITIVE_INFINITY : sorted[count - skipped]!,
  };
}
