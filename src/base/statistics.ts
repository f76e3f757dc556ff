/** Sum, mean and median of a list of numbers. */

export const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);

/** Returns the arithmetic mean, or NaN for an empty list. */
export const mean = (values: readonly number[]): number => sum(values) / values.length;

/** Returns the median, or null for an empty list. For an even count, returns the lower of the two middle values. */
export function median(values: readonly number[]): number | null {
  const sorted = values.toSorted((one, other) => one - other);
  return sorted[Math.floor((sorted.length - 1) / 2)] ?? null;
}
