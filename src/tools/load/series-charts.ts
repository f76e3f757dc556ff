/** Draws the rate and the latency of a load over time. */
import type { Chart } from '../../ops/web/browser/data.ts';
import { type Point, rateOf } from './series.ts';

type Caption = Pick<Chart, 'title' | 'note' | 'events'>;

/** Returns a time axis that begins at `from` seconds. Each point lies in the middle of its period. */
export function axisOf(points: readonly Pick<Point, 'seconds'>[], from = 0): Chart['x'] {
  let end = from;
  const values = points.map(({ seconds }) => {
    end += seconds;
    return end - seconds / 2;
  });
  return { label: 'minutes and seconds of load', scale: 'time', values };
}

/** Draws the MiB/s of a load whose records have `blockSize` bytes. */
export const speedChart = (points: readonly Point[], blockSize: number, caption: Caption): Chart => ({
  ...caption,
  unit: 'MiB/s',
  isWide: true,
  x: axisOf(points),
  series: [{ name: 'written', values: points.map((point) => (rateOf([point]) * blockSize) / 2 ** 20) }],
});

/** Draws p50, p99 and the longest latency. The first point begins at `from` seconds. */
export const latencyChart = (points: readonly Point[], caption: Caption, from = 0): Chart => ({
  ...caption,
  unit: 'µs',
  isLogarithmic: true,
  isWide: true,
  x: axisOf(points, from),
  series: (['p50', 'p99', 'max'] as const).map((name) => ({
    name,
    // A period without any answer has no latency.
    values: points.map((point) => point[`${name}Micros`] || null),
  })),
});
