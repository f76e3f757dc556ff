/** Draws the results of tuning: throughput against latency, throughput against calls, and a heat map of all loads. */
import { formatCount } from '../../base/format.ts';
import type { Chart } from '../../web/browser/data.ts';
import { pageOf, type Table } from '../../web/report-page.ts';
import { frontierOf, type Point } from './load-choice.ts';
import type { TuneReport } from './tune.ts';
import { codeOf, latency, settingInWords, summaryOf, unitOf, workerCommandOf } from './words.ts';

const distinct = (values: readonly number[]): readonly number[] =>
  [...new Set(values)].toSorted((left, right) => left - right);

const batchesOf = (points: readonly Point[]): readonly number[] => distinct(points.map(({ batch }) => batch));
const perCall = (batch: number): string => `${batch} per call`;

/** The throughput of each point at the value of `place`, null for the values of other points. */
const throughputs = (values: readonly number[], points: readonly Point[], place: (point: Point) => number) =>
  values.map((value) => points.find((point) => place(point) === value)?.throughput ?? null);

/** Ticks at 1, 2 and 5 of each power of ten, for an axis of logarithms. */
function ticksOfLatency(min: number, max: number): NonNullable<Chart['x']['ticks']> {
  const ticks = [];
  for (let power = 0; power < 9; power += 1)
    for (const digit of [1, 2, 5]) {
      const at = Math.log10(digit) + power;
      if (at >= min && at <= max) ticks.push({ at, label: latency(digit * 10 ** power) });
    }
  return ticks;
}

function frontierChart(report: TuneReport): Chart {
  const { points, choice, goal } = report;
  const percentile = goal?.percentile ?? 'p50';
  const place = ({ latencyMicros }: Point): number => Math.log10(latencyMicros[percentile]);
  const values = distinct(points.map(place));
  const [min, max] = [values[0]!, values.at(-1)!];
  const best = frontierOf(points, percentile);
  const others = points.filter((point) => !best.includes(point) && point !== choice.point);
  return {
    title: 'Throughput against latency',
    note: 'Each dot is a load. The line joins those that no other load beats in both. Up and to the left is better.',
    unit: `${unitOf(report)}/s`,
    isConnected: true,
    x: { label: `latency, ${percentile}`, values, ticks: ticksOfLatency(min, max) },
    series: [
      { name: 'best loads', values: throughputs(values, best, place) },
      { name: 'other loads', values: throughputs(values, others, place), isDots: true },
      { name: 'the choice', values: throughputs(values, [choice.point], place), isDots: true },
    ],
    bands:
      goal === null ? [] : [{ from: Math.min(max, Math.log10(goal.belowMicros)), to: max, label: `not ${goal.text}` }],
  };
}

function callsChart(report: TuneReport): Chart {
  const { points } = report;
  const place = ({ outstanding }: Point): number => Math.log2(outstanding);
  const values = distinct(points.map(place));
  return {
    title: 'Throughput by calls in flight',
    note: 'Where a line becomes flat, more calls in flight only wait longer.',
    unit: `${unitOf(report)}/s`,
    x: { label: 'calls in flight', values, ticks: values.map((at) => ({ at, label: String(2 ** at) })) },
    series: batchesOf(points).map((batch) => ({
      name: perCall(batch),
      values: throughputs(
        values,
        points.filter((point) => point.batch === batch),
        place,
      ),
    })),
  };
}

function heatMap(report: TuneReport): Table {
  const { points, goal, choice } = report;
  const percentile = goal?.percentile ?? 'p50';
  const batches = batchesOf(points);
  const max = Math.max(...points.map(({ throughput }) => throughput));
  const rows = distinct(points.map(({ outstanding }) => outstanding)).map((outstanding) => ({
    outstanding,
    cells: batches.map((batch) => points.find((point) => point.batch === batch && point.outstanding === outstanding)),
  }));
  const cell = (point: Point): string =>
    `${point === choice.point ? '→ ' : ''}${formatCount(point.throughput)} · ${latency(point.latencyMicros[percentile])}`;
  return {
    title: `All loads: ${unitOf(report)}/s and latency (${percentile}); the darker, the more throughput; → is the choice`,
    head: ['calls in flight', ...batches.map(perCall)],
    rows: rows.map(({ outstanding, cells }) => [
      formatCount(outstanding),
      ...cells.map((point) => (point === undefined ? '' : cell(point))),
    ]),
    shades: rows.map(({ cells }) => [0, ...cells.map((point) => (point?.throughput ?? 0) / max)]),
  };
}

export function pageOfTuning(report: TuneReport): string {
  const command = workerCommandOf(report);
  return pageOf({
    title: 'Batch sizes and calls in flight for this machine',
    summary: summaryOf(report),
    charts: [frontierChart(report), callsChart(report)],
    code: [
      { title: 'To paste into a program', text: codeOf(report) },
      ...(command === null ? [] : [{ title: 'To start the workers', text: command }]),
    ],
    tables: [
      heatMap(report),
      {
        title: 'Other settings, at the chosen load: rough figures, from a few rounds',
        head: ['setting', `${unitOf(report)}/s`, 'p50', 'p99'],
        rows: report.settings.map(({ setting, point }) => [
          settingInWords(setting),
          formatCount(point.throughput),
          latency(point.latencyMicros.p50),
          latency(point.latencyMicros.p99),
        ]),
      },
    ],
    report,
  });
}
