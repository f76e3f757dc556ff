/** Draws latency against throughput, with a line for each size of call. */
import { formatCount } from '../../base/format.ts';
import type { Chart } from '../../ops/web/browser/data.ts';

export interface CurvePoint {
  /** The name of its line. */
  readonly line: string;
  readonly outstanding: number;
  readonly throughput: number;
  readonly micros: number;
  readonly isChosen: boolean;
}

/** `unit`: what the throughput counts. The lines come in the order of their first points. */
export function loadCurves(all: readonly CurvePoint[], percentile: string, unit: string): Chart {
  // A logarithmic scale has no place for 0.
  const drawn = all.filter(({ throughput, micros }) => throughput > 0 && micros > 0);
  const points = drawn.toSorted((left, right) => left.throughput - right.throughput);
  const lines = [...new Set(drawn.map(({ line }) => line))];
  const chosenFirst = points.toSorted((left, right) => Number(right.isChosen) - Number(left.isChosen));
  return {
    title: `Latency (${percentile}) against throughput`,
    note: 'Each dot is a load, and its number the calls in flight. Lower and further right is better. Where a line turns upwards, more calls only wait longer. Both scales are logarithmic.',
    unit: 'µs',
    isLogarithmic: true,
    x: {
      label: `${unit} per second`,
      scale: 'logarithmic',
      values: points.map(({ throughput }) => throughput),
      names: points.map((it) => `${formatCount(it.throughput)}/s, ${formatCount(it.outstanding)} in flight`),
    },
    series: lines.map((name) => ({
      name,
      values: points.map(({ line, micros }) => (line === name ? micros : null)),
      order: points
        .filter(({ line }) => line === name)
        .sort((left, right) => left.outstanding - right.outstanding)
        .map((point) => points.indexOf(point)),
    })),
    labels: chosenFirst.map(({ line, throughput, micros, outstanding, isChosen }) => ({
      x: throughput,
      y: micros,
      series: lines.indexOf(line),
      text: `${isChosen ? 'best: ' : ''}${formatCount(outstanding)}`,
      isChosen,
    })),
  };
}
