/** Turns the report of `scriptorium tune` into a page, which both a terminal and a browser show. */
import {
  formatCount,
  formatCounted,
  formatMicros,
  formatSize,
  formatSpan,
  formatSpeed,
  formatUtcMinute,
} from '../../base/format.ts';
import type { Chart } from '../../ops/web/browser/data.ts';
import { type Page, phraseTile, type Table, type Tile } from '../../ops/web/report-page.ts';
import { aloneTable, hostsTable, onHosts } from '../bench/host-tables.ts';
import { loadCurves } from '../bench/load-curves.ts';
import { placeOf } from '../bench/run-table.ts';
import { limitTile } from '../bench/summary.ts';
import { freshSegmentsOf } from '../load/hardware.ts';
import { doubtsAbout, doubtsAboutSamples, isRepeatable } from '../load/noise.ts';
import { refusalsOf } from '../machine/costs.ts';
import { percentileName, percentileOf } from './goal.ts';
import { isSameLoad, type Point, WORTH } from './load-choice.ts';
import { isMachine, type TuneReport, verdictOf } from './tune.ts';

const SUBJECTS: Readonly<Record<TuneReport['workload'], string>> = {
  journal: 'A DurableLog',
  log: 'A ReplicatedLog on three nodes that share this host and drive',
  synthetic: 'A running cluster, without its state machine',
  typed: 'Your state machine',
  bytes: 'Your state machine',
};

/** Virtual machines that share a host slow each other's memory and caches, and no counter of the kernel shows that. */
function doubtsAboutSpeed({ throughputRange: range }: TuneReport): string[] {
  if (range === null || isRepeatable(range)) return [];
  return [
    `The throughput of the chosen load is unsteady, and may be anything from ${formatCount(range[0])} to ${formatCount(range[1])} ` +
      'writes/s. So another run may promise another rate. Plan with the lowest of several runs.',
  ];
}

/** Returns the reasons not to trust the answer. */
function doubtsOf(report: TuneReport): string[] {
  const { noise, isComplete, choice, goal, absences, refusedShare, failedCalls } = report;
  return [
    ...doubtsAbout(noise),
    ...doubtsAboutSpeed(report),
    ...absences,
    ...(failedCalls === 0 ? [] : [`${formatCounted(failedCalls, 'call')} failed during the confirmation.`]),
    ...(isComplete ? [] : ['The measurement ended before its answer was confirmed.']),
    ...refusalsOf({ commands: [], refusedShare }),
    ...doubtsAboutSamples(choice.point.latencyMicros, percentileOf(goal)),
  ];
}

function verdictTile(report: TuneReport): Tile {
  const { goal, thrown, confirmedSeconds } = report;
  const label = 'Verdict';
  const held = `for ${formatSpan(1000 * confirmedSeconds)} of steady arrivals`;
  switch (verdictOf(report)) {
    case 'machine errors':
      return { label, value: '✗ Machine errors', note: thrown!, health: 'bad' };
    case 'cannot tell':
      return { label, value: '? Cannot tell', note: 'do not rely on the figures below', health: 'warning' };
    case 'missed':
      return {
        label,
        value: '✗ Target missed',
        note: `the most promising load did not ${goal ? `keep ${goal.text}` : 'keep up'} ${held}`,
        health: 'bad',
      };
    case 'confirmed': {
      const note = `${goal?.text ?? 'the rate'} held ${held}, measured after the choice`;
      return { label, value: '✓ Confirmed', note, health: doubtsOf(report).length === 0 ? 'good' : 'warning' };
    }
  }
}

function settingsTile({ workload, settings, choice: { blocksInFlight } }: TuneReport): Tile {
  const times = (value: number): string =>
    `${settings.find((it) => it.blocksInFlight === value)!.ratio.median.toFixed(2)} ×`;
  if (blocksInFlight !== null)
    return phraseTile(
      'Settings',
      `blocksInFlight ${blocksInFlight}: it gave ${times(blocksInFlight)} the throughput of the default`,
    );
  if (workload !== 'journal')
    return phraseTile('Settings', 'keep the defaults: the leader adapts its batches to the load');
  const others = settings.map((it) => `${it.blocksInFlight} gave ${times(it.blocksInFlight)}`).join(' and ');
  if (others === '') return phraseTile('Settings', 'not compared: too few rounds had answers; give more --seconds');
  return settings.some(({ ratio }) => ratio.median > 1 + WORTH)
    ? phraseTile('Settings', `no clear gain: blocksInFlight ${others}, but the rounds varied too much`)
    : phraseTile('Settings', `the defaults are as good: blocksInFlight ${others}`);
}

function resultTiles(report: TuneReport): Tile[] {
  const { goal, blockSize, choice } = report;
  const { batch, queueDepth, throughput, latencyMicros } = choice.point;
  const other = percentileOf(goal) === 'p50' ? 'p99' : 'p50';
  return [
    {
      label: choice.isKept ? 'Best load' : 'Nearest load',
      value: `batch ${formatCount(batch)}, queue depth ${formatCount(queueDepth)}`,
      note: `${formatCounted(batch, 'record')} per call, ${formatCounted(queueDepth, 'call')} in flight`,
    },
    {
      label: 'Rate',
      value: `${formatCount(choice.isKept ? choice.rate! : throughput)} writes/s`,
      note: `records of ${formatSize(blockSize)}, ${formatSpeed(throughput * blockSize)}`,
    },
    {
      label: `Latency, ${percentileName(goal)}`,
      value: formatMicros(latencyMicros[percentileOf(goal)]),
      note: `${formatCounted(latencyMicros.count, 'sample')}, ${other} ${formatMicros(latencyMicros[other])}`,
    },
    settingsTile(report),
  ];
}

/** Returns the code that makes the chosen load. Its `source` is the user's iterable, which may be asynchronous. */
function codeOf({ workload, choice }: TuneReport): string {
  const { batch, queueDepth } = choice.point;
  const isLog = !isMachine({ workload });
  const item = `${isLog ? 'record' : 'command'}${batch === 1 ? '' : 's'}`;
  const method = `${isLog ? 'log.append' : 'node.propose'}${batch === 1 ? '' : 'Batch'}`;
  const call =
    workload === 'typed' ? '({ name, input }) => node.commands[name](input)' : `(${item}) => ${method}(${item})`;
  return [
    ...(choice.blocksInFlight === null
      ? []
      : [`const log = await DurableLog.open({ directory, create: true, blocksInFlight: ${choice.blocksInFlight} });`]),
    `const window = new CallWindow(${queueDepth});${batch === 1 ? '' : ` // source yields arrays of ${batch} ${item}`}`,
    `await window.forEach(source, ${call});`,
  ].join('\n');
}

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
    ...loadCurves(curves, percentileName(goal), 'writes'),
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
    note: `Throughput, and the ${percentileName(goal)} with its number of samples. → is the choice. These are short measurements, so luck flatters some.`,
    head: ['queue depth', ...batches.map(batchName)],
    rows: rows.map(({ queueDepth, cells }) => [
      formatCount(queueDepth),
      ...cells.map((point) => (point === undefined ? '' : cell(point))),
    ]),
    shades: rows.map(({ cells }) => [0, ...cells.map((point) => (point?.throughput ?? 0) / max)]),
  };
}

export function tunePage(report: TuneReport): Page {
  const { hardware, environment, limit } = report;
  return {
    title: `Tuning of batch size and queue depth${onHosts(hardware)}`,
    subtitle: `${[SUBJECTS[report.workload], ...placeOf(report)].join('. ')}; ${formatUtcMinute(environment.time)}.`,
    warnings: doubtsOf(report),
    tiles: [verdictTile(report), ...resultTiles(report)],
    limit: limit === null ? undefined : limitTile(limit),
    code: [{ title: 'To paste into a program', text: codeOf(report) }],
    charts: [curvesOf(report)],
    tables: [heatMap(report), aloneTable(hardware), hostsTable(hardware)],
    summary: [
      ...freshSegmentsOf(hardware),
      ...(report.workload !== 'synthetic' ? [] : ['Your state machine will add time; use --machine to include it.']),
    ],
    report,
  };
}
