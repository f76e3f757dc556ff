/** Judges whether fixed limits of a worker's batches are better than its defaults. */
import { type Range, rangeOfMedian } from './figures.ts';
import { WORTH } from './load-choice.ts';

export interface Verdict {
  /**
   * `behind`: the defaults are clearly worse, by more than 5 %. `level`: they are not more than 5 % behind, as far as can be
   * told, and surely not more than 10 %. `unsure`: the figures differ too much from round to round.
   */
  readonly kind: 'behind' | 'level' | 'unsure';
  /** Throughput with the fixed limits divided by that with the defaults. */
  readonly ratio: Range;
}

/** `ratios`: for each pair of measurements, one right after the other, the throughput with fixed limits by the default. */
export function judge(ratios: readonly number[]): Verdict {
  const ratio = rangeOfMedian(ratios);
  if (ratio.min > 1 && ratio.median > 1 + WORTH) return { kind: 'behind', ratio };
  const isLevel = ratio.median <= 1 + WORTH && ratio.max <= 1 + 2 * WORTH;
  return { kind: isLevel ? 'level' : 'unsure', ratio };
}
