/** Statistics that summarize several values. */

export const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);

/** NaN without any. */
export const mean = (values: readonly number[]): number => sum(values) / values.length;

/** The middle one of some values, or the lower of the two in the middle; null without any. */
export function median(values: readonly number[]): number | null {
  const sorted = values.toSorted((one, other) => one - other);
  return sorted[Math.floor((sorted.length - 1) / 2)] ?? null;
}
