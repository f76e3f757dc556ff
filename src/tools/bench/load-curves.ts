/** Builds the charts of latency against throughput for `bench` and `tune`, with one line for each size of call. */

import { formatCount, formatMicros, formatSize } from '../../base/format.ts';
import { median } from '../../base/statistics.ts';
import type { Chart } from '../../ops/web/browser/data.ts';
import type { BenchReport } from './report.ts';
import type { BenchRun } from './run.ts';
import { stepOf } from './summary.ts';

export interface CurvePoint {
  /** The name of the line that this point belongs to. */
  readonly line: string;
  /** The queue depth, or the rate of a fixed-rate load. A line's points are sorted by this value. */
  readonly queueDepth: number;
  readonly throughput: number;
  /** The latency in microseconds. */
  readonly micros: number;
  /** Whether the chart highlights this point as the best. */
  readonly isChosen: boolean;
}

/**
 * Makes a chart of the points. `unit` names what the throughput counts, such as `writes`. The lines are listed in the
 * order in which they first occur in `all`.
 */
export function loadCurves(all: readonly CurvePoint[], percentile: string, unit: string): Chart {
  // Leave out zeros, which a logarithmic scale cannot show.
  const drawn = all.filter(({ throughput, micros }) => throughput > 0 && micros > 0);
  const points = drawn.toSorted((left, right) => left.throughput - right.throughput);
  const lines = [...new Set(drawn.map(({ line }) => line))];
  const chosenFirst = points.toSorted((left, right) => Number(right.isChosen) - Number(left.isChosen));
  return {
    title: `Latency (${percentile}) against throughput`,
    note: 'Each dot is a load, and its number the queue depth. Lower and further right is better. Where a line turns upwards, more calls only wait longer. Both scales are logarithmic.',
    unit: 'µs',
    isLogarithmic: true,
    x: {
      label: `${unit} per second`,
      scale: 'logarithmic',
      values: points.map(({ throughput }) => throughput),
      names: points.map((it) => `${formatCount(it.throughput)}/s, queue depth ${formatCount(it.queueDepth)}`),
    },
    series: lines.map((name) => ({
      name,
      values: points.map(({ line, micros }) => (line === name ? micros : null)),
      order: points
        .filter(({ line }) => line === name)
        .sort((left, right) => left.queueDepth - right.queueDepth)
        .map((point) => points.indexOf(point)),
    })),
    labels: chosenFirst.map(({ line, throughput, micros, queueDepth, isChosen }) => ({
      x: throughput,
      y: micros,
      series: lines.indexOf(line),
      text: `${isChosen ? 'best: ' : ''}${formatCount(queueDepth)}`,
      isChosen,
    })),
  };
}

/**
 * Two rates count as similar if they differ by less than this factor. A dot of the chart shows the median latency of
 * all trials with a similar rate. A single trial would be too noisy: trials are short, so one stall spoils the p99.
 */
const ALIKE = 1.15;

const lineOf = ({ load }: BenchReport): string => `${load.batch} per call, ${formatSize(load.blockSize)}`;

/** Returns the rate within the p99 goal for each line to which that goal applies. */
export const searchedRates = (run: BenchRun): Map<string, number> =>
  new Map(run.answers.filter(({ kind }) => kind === 'within-p99').map((it) => [lineOf(stepOf(run, it)), it.value]));

/**
 * Returns a point for each fixed rate that the run tried. A point normally shows the median of similar trials (see
 * ALIKE). The exception is a rate that is one of the run's headline results (`run.answers`). Its point shows the one
 * trial that confirmed that rate.
 *
 * A short trial can meet the p99 goal at a rate that no long trial confirms. Its point is left out, because the chart
 * would show a higher rate within the goal than the search has found.
 */
export function openPoints(run: BenchRun, percentile: 'p50' | 'p99'): CurvePoint[] {
  const chosenTimes = run.answers.filter(({ value }) => value > 0).map(({ time }) => time);
  const trials = run.steps.flatMap((step) => {
    const { time, result } = step;
    const { rate } = step.load;
    const line = lineOf(step);
    const micros = result.latencyMicros[percentile];
    return rate === null
      ? []
      : { line, queueDepth: rate, throughput: rate, micros, isChosen: chosenTimes.includes(time) };
  });
  const points = [...new Map(trials.map((it) => [`${it.line} ${it.throughput}`, it])).values()].map((point) => {
    const isNear = ({ throughput }: CurvePoint) => Math.abs(Math.log(throughput / point.throughput)) < Math.log(ALIKE);
    const alike = trials.filter((it) => it.line === point.line && isNear(it));
    const chosen = alike.find((it) => it.isChosen && it.throughput === point.throughput);
    return chosen ?? { ...point, micros: median(alike.map(({ micros }) => micros))! };
  });
  if (percentile !== 'p99') return points;
  const found = searchedRates(run);
  return points.filter((it) => it.throughput <= (found.get(it.line) ?? Infinity) || it.micros > run.p99Micros!);
}

/** Like `loadCurves`, for open-loop loads, whose calls are made at a fixed rate. `goalMicros` adds a goal line. */
export function openCurves(points: readonly CurvePoint[], percentile: string, goalMicros?: number): Chart {
  const { x, labels = [], ...chart } = loadCurves(points, percentile, 'writes offered');
  return {
    ...chart,
    note: `Calls are due at a fixed rate, however long the answers take. Each dot is the median of the trials near its rate. ${goalMicros === undefined ? '' : 'Rates that met the goal but were not confirmed are left out. '}Lower and further right is better. Both scales are logarithmic.`,
    x: { ...x, names: x.values.map((rate) => `${formatCount(rate)}/s`) },
    labels: labels.filter(({ isChosen }) => isChosen).map((label) => ({ ...label, text: `${formatCount(label.x)}/s` })),
    ...(goalMicros !== undefined && { goal: { value: goalMicros, label: `p99 ${formatMicros(goalMicros)}` } }),
  };
}
