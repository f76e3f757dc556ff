/**
 * Renders the report of `scriptorium tune` as an HTML page: the recommendation, a chart of latency against throughput,
 * and a heat map of all measured loads.
 */
import { formatCount, formatMicros } from '../../base/format.ts';
import type { Chart } from '../../ops/web/browser/data.ts';
import { pageOf, type Table } from '../../ops/web/report-page.ts';
import { aloneTable, hostsTable, onHosts } from '../bench/host-tables.ts';
import { loadCurves } from '../bench/load-curves.ts';
import { caveatsOf, codeOf, headlineOf, reasonsOf, settingsFileOf, unitOf } from './describe.ts';
import { percentileName, percentileOf } from './goal.ts';
import { isSameLoad, type Point } from './load-choice.ts';
import { loadsTableOf, settingsTableOf } from './tables.ts';
import { isMachine, type TuneReport } from './tune.ts';

const distinct = (values: readonly number[]): readonly number[] =>
  [...new Set(values)].toSorted((left, right) => left - right);

const batchName = (batch: number): string => `batch ${batch}`;

function curvesOf(report: TuneReport): Chart {
  const { points, choice, goal } = report;
  const percentile = percentileOf(goal);
  const curves = points
    .toSorted((left, right) => left.batch - right.batch)
    .map((point) => ({
      line: batchName(point.batch),
      queueDepth: point.queueDepth,
      throughput: point.throughput,
      micros: point.latencyMicros[percentile],
      isChosen: isSameLoad(point, choice.point),
    }));
  return {
    ...loadCurves(curves, percentileName(goal), unitOf(report)),
    isWide: true,
    ...(goal !== null && { goal: { value: goal.belowMicros, label: `target ${goal.text}` } }),
  };
}

function heatMap(report: TuneReport): Table {
  const { points, goal, choice } = report;
  const percentile = percentileOf(goal);
  const batches = distinct(points.map(({ batch }) => batch));
  const max = Math.max(...points.map(({ throughput }) => throughput));
  const rows = distinct(points.map(({ queueDepth }) => queueDepth)).map((queueDepth) => ({
    queueDepth,
    cells: batches.map((batch) => points.find((point) => point.batch === batch && point.queueDepth === queueDepth)),
  }));
  const cell = (point: Point): string =>
    `${isSameLoad(point, choice.point) ? '→ ' : ''}${formatCount(point.throughput)}/s\n${formatMicros(point.latencyMicros[percentile])} (${formatCount(point.latencyMicros.count)})`;
  return {
    title: 'All loads',
    note: `Throughput, and below it the ${percentileName(goal)} with its number of samples. The stronger the colour, the more throughput. → is the choice.`,
    head: ['queue depth', ...batches.map(batchName)],
    rows: rows.map(({ queueDepth, cells }) => [
      formatCount(queueDepth),
      ...cells.map((point) => (point === undefined ? '' : cell(point))),
    ]),
    shades: rows.map(({ cells }) => [0, ...cells.map((point) => (point?.throughput ?? 0) / max)]),
  };
}

export function pageOfTuning(report: TuneReport): string {
  const file = settingsFileOf(report);
  return pageOf({
    title: `Tuning of batch sizes and queue depth${onHosts(report.hardware)}`,
    subtitle: `${isMachine(report) ? 'your state machine' : `${report.workload}, values of ${formatCount(report.blockSize)} B`}; ${report.environment.time.slice(0, 16).replace('T', ' ')} UTC`,
    ...headlineOf(report),
    charts: [curvesOf(report)],
    code: [
      { title: 'To paste into a program', text: codeOf(report) },
      ...(file === null ? [] : [{ title: 'To keep', text: file }]),
    ],
    tables: [
      settingsTableOf(report),
      loadsTableOf(report),
      heatMap(report),
      aloneTable(report.hardware),
      hostsTable(report.hardware),
    ],
    summary: [...reasonsOf(report), ...caveatsOf(report)],
    report,
  });
}
