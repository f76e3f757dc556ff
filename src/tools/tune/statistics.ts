/** Medians, and how far they can be trusted. */
import { median } from '../../base/statistics.ts';

/** Half of the values differ from their median by more than this part of it. 0 without any. */
export function spread(values: readonly number[]): number {
  const middle = median(values);
  return middle === null ? 0 : median(values.map((value) => Math.abs(value - middle)))! / middle;
}

export interface Range {
  readonly median: number;
  readonly min: number;
  readonly max: number;
}

/** Highest probability that the true median is outside a range. */
const TOLERANCE = 0.05;

/**
 * Returns the range that holds the true median with a probability of at least 95 %, however the values are distributed:
 * each of them is above or below it like the toss of a coin. Below six values, the range is unbounded.
 */
export function rangeOfMedian(values: readonly number[]): Range {
  const sorted = values.toSorted((left, right) => left - right);
  const count = sorted.length;
  let outside = 0;
  let skipped = 0;
  // The probability that exactly `skipped` of the tosses show one side.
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
