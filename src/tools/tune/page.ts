/**
 * Renders the report of `scriptorium tune` as an HTML page: the recommendation, a chart of latency against throughput,
 * and a heat map of all measured loads.
 */
import { formatCount, formatMicros } from '../../base/format.ts';
import type { Chart } from '../../ops/web/browser/data.ts';
import { pageOf, type Table, type Tile } from '../../ops/web/report-page.ts';
import { aloneTable, hostsTable, onHosts } from '../bench/host-tables.ts';
import { loadCurves } from '../bench/load-curves.ts';
import { limitTile } from '../bench/summary.ts';
import {
  codeOf,
  loadInWords,
  settingInWords,
  settingsFileOf,
  summaryOf,
  unitOf,
  verdictOf,
  warningsOf,
} from './describe.ts';
import { isSameLoad, type Point } from './load-choice.ts';
import { settingsTableOf } from './settings-table.ts';
import { isMachine, type TuneReport } from './tune.ts';

const distinct = (values: readonly number[]): readonly number[] =>
  [...new Set(values)].toSorted((left, right) => left - right);

const perCall = (batch: number): string => `${batch} per call`;
const percentileOf = ({ goal }: TuneReport): string => (goal?.percentile ?? 'p50').replace('p999', 'p99.9');

function verdictTile(report: TuneReport): Tile {
  const { goal, choice } = report;
  const label = 'Verdict';
  const note = `the goal: ${goal === null ? 'the most throughput' : goal.text}`;
  if (!choice.isKept) return { label, value: '✗ Goal missed', note, health: 'bad' };
  if (warningsOf(report).length > 0 || !verdictOf(report).isSure)
    return { label, value: '! Rough result', note, health: 'warning' };
  return { label, value: goal === null ? '✓ Best found' : '✓ Goal kept', note, health: 'good' };
}

function tilesOf(report: TuneReport): Tile[] {
  const { point } = report.choice;
  const { advised, text } = verdictOf(report);
  const unit = unitOf(report);
  const note = 'at the chosen load';
  return [
    verdictTile(report),
    { label: `${unit.charAt(0).toUpperCase()}${unit.slice(1)} per second`, value: formatCount(point.throughput), note },
    { label: 'Latency, p50', value: formatMicros(point.latencyMicros.p50), note },
    { label: 'Latency, p99', value: formatMicros(point.latencyMicros.p99), note },
    {
      label: 'The setting to use',
      value: loadInWords(report, point) + (advised === null ? '' : `, and ${settingInWords(advised)}`),
      note: text,
      isWide: true,
    },
    ...(report.limit ? [limitTile(report.limit)] : []),
  ];
}

function curvesOf(report: TuneReport): Chart {
  const { points, choice, goal } = report;
  const percentile = goal?.percentile ?? 'p50';
  const curves = points
    .toSorted((left, right) => left.batch - right.batch)
    .map((point) => ({
      line: perCall(point.batch),
      queueDepth: point.queueDepth,
      throughput: point.throughput,
      micros: point.latencyMicros[percentile],
      isChosen: isSameLoad(point, choice.point),
    }));
  return {
    ...loadCurves(curves, percentileOf(report), unitOf(report)),
    isWide: true,
    ...(goal !== null && { goal: { value: goal.belowMicros, label: `the goal: ${goal.text}` } }),
  };
}

function heatMap(report: TuneReport): Table {
  const { points, goal, choice } = report;
  const percentile = goal?.percentile ?? 'p50';
  const batches = distinct(points.map(({ batch }) => batch));
  const max = Math.max(...points.map(({ throughput }) => throughput));
  const rows = distinct(points.map(({ queueDepth }) => queueDepth)).map((queueDepth) => ({
    queueDepth,
    cells: batches.map((batch) => points.find((point) => point.batch === batch && point.queueDepth === queueDepth)),
  }));
  const cell = (point: Point): string =>
    `${isSameLoad(point, choice.point) ? '→ ' : ''}${formatCount(point.throughput)}/s\n${formatMicros(point.latencyMicros[percentile])}`;
  return {
    title: 'All loads',
    isHalf: true,
    note: `Throughput, and below it the latency (${percentileOf(report)}). The stronger the colour, the more throughput. → is the choice.`,
    head: ['queue depth', ...batches.map(perCall)],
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
    tiles: tilesOf(report),
    warnings: warningsOf(report),
    charts: [curvesOf(report)],
    code: [
      { title: 'To paste into a program', text: codeOf(report) },
      ...(file === null ? [] : [{ title: 'To keep', text: file }]),
    ],
    tables: [heatMap(report), settingsTableOf(report), aloneTable(report.hardware), hostsTable(report.hardware)],
    summary: summaryOf(report),
    report,
  });
}
