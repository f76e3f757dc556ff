/** Draws a run as one HTML page: the answers, the charts, and the figures. */
import { formatBytes, formatCount, formatCounted, formatFailures, formatMicros } from '../../base/format.ts';
import { STAGES } from '../../node/worker/health/stages.ts';
import { type Chart, type ChartEvent, formatClock, type Line } from '../../ops/web/browser/data.ts';
import { pageOf, type Table, timeAxis } from '../../ops/web/report-page.ts';
import type { Latencies } from '../load/latencies.ts';
import { findingsOf, lateCallsOf, nameOf, unseenOf } from './findings.ts';
import { hostsTable, onHosts } from './hosts/hosts-table.ts';
import { loadCurves } from './load-curves.ts';
import { outliersOf } from './outliers.ts';
import type { BenchReport } from './report.ts';
import type { BenchRun } from './run.ts';
import { figuresTable, headingOf, isBeside, legendOf } from './run-table.ts';
import { bestOf, tilesOf } from './tiles.ts';

type Percentile = keyof Omit<Latencies, 'max'>;

const PERCENTILES: readonly (readonly [Percentile, string])[] = [
  ['p50', 'p50'],
  ['p90', 'p90'],
  ['p99', 'p99'],
  ['p999', 'p99.9'],
  ['p9999', 'p99.99'],
];

/** More lines than this cannot be told apart in one chart. */
const MAX_LINES = 4;

/** The loads that get a line of their own: all of a few, else the first, the best and the last. */
const featuredOf = (steps: readonly BenchReport[]): readonly BenchReport[] =>
  steps.length <= MAX_LINES ? steps : [...new Set([steps[0]!, bestOf(steps), steps.at(-1)!])];

function curvesOf(steps: readonly BenchReport[]): Chart[] {
  const answered = steps.filter(({ result }) => result.acknowledged > 0);
  if (answered.length < 2) return [];
  const best = bestOf(steps);
  const hasSizes = new Set(steps.map(({ load }) => load.valueBytes)).size > 1;
  return (['p50', 'p99'] as const).map((percentile) => {
    const points = answered.map((step) => ({
      line: `${formatCount(step.load.batch)} per call${hasSizes ? `, ${formatCount(step.load.valueBytes)} B` : ''}`,
      outstanding: step.load.outstanding,
      throughput: step.result.throughput,
      micros: step.result.latencyMicros[percentile],
      isChosen: step === best,
    }));
    return loadCurves(points, percentile, 'writes');
  });
}

/** Of the disk alone, the figures right before the best load are drawn. */
function latencyByPercentile(steps: readonly BenchReport[]): Chart {
  const line = (name: string, latencies: Partial<Latencies> | undefined): Line[] => {
    if (latencies === undefined) return [];
    const values = PERCENTILES.map(([key]) => latencies[key] || null);
    // Passes over the percentiles that were not measured.
    return [{ name, values, order: [...values.keys()].filter((at) => values[at] !== null) }];
  };
  return {
    title: 'Latency by percentile',
    note: 'Above p99 stands the time in which 99 % of the calls were answered. The scale is logarithmic.',
    unit: 'µs',
    isLogarithmic: true,
    x: {
      label: 'percentile',
      scale: 'names',
      values: PERCENTILES.map((_, at) => at),
      names: PERCENTILES.map(([, label]) => label),
    },
    series: [
      ...featuredOf(steps).flatMap((step) => {
        const name = nameOf(step, steps);
        return [
          ...line(name, step.result.latencyMicros),
          ...line(
            `${name}, from when the call was made`,
            step.load.rate === null ? undefined : step.result.serviceMicros,
          ),
          ...line(`${name}, to a reader`, step.reader?.latencyMicros),
        ];
      }),
      ...line('the disk alone', bestOf(steps).diskAlone?.latencyMicros),
    ],
  };
}

function eventsOf(step: BenchReport, name: string): ChartEvent[] {
  return [
    ...outliersOf(step).map(({ from, to, longestMicros }) => ({
      from,
      to,
      label: `${name}calls up to ${formatMicros(longestMicros)}`,
    })),
    ...step.events.map(({ seconds, text }) => ({ from: seconds, label: name + text, kind: 'leader' })),
  ];
}

function overTime(steps: readonly BenchReport[], figure: 'acknowledged' | 'p99Micros'): Chart {
  const featured = featuredOf(steps);
  const seconds = Math.max(...featured.map(({ result }) => result.perSecond.length));
  const isLatency = figure === 'p99Micros';
  return {
    title: isLatency ? 'Latency (p99) over time' : 'Throughput over time',
    note: isLatency
      ? '99 % of the calls in each second took at most this long. Seconds that stand out are shaded, and listed in a table below.'
      : 'A line that falls or breaks off shows a stall. Each load begins at 00:00.',
    unit: isLatency ? 'µs' : 'writes per second',
    isLogarithmic: isLatency || featured.length > 1,
    x: timeAxis(seconds),
    events: featured.flatMap((step) => eventsOf(step, steps.length === 1 ? '' : `${nameOf(step, steps)}: `)),
    series: featured.map((step) => ({
      name: nameOf(step, steps),
      // A logarithmic scale has no place for 0.
      values: Array.from({ length: seconds }, (_, at) => step.result.perSecond[at]?.[figure] || null),
    })),
  };
}

function stagesTable(step: BenchReport, steps: readonly BenchReport[]): Table {
  const stages = STAGES.flatMap((name) => (step.stages?.[name] === undefined ? [] : [{ name, ...step.stages[name] }]));
  return {
    title: `Where a batch spends its time, ${nameOf(step, steps)}`,
    note: 'The bars show p50. queue: waits for the batch before it. quorum: on its way until a majority of scribes has it on the disk; fsync is the part of that on a disk. apply: in the state machine.',
    head: ['stage', 'p50', 'p99'],
    rows: stages.map(({ name, p50Micros, p99Micros }) => [name, formatMicros(p50Micros), formatMicros(p99Micros)]),
    bars: stages.map(({ p50Micros }) => p50Micros),
    isHalf: true,
  };
}

function othersTable(step: BenchReport, { steps, others }: BenchRun): Table {
  const beside = others.filter((other) => isBeside(step, other));
  const stores = beside.length === 0 ? [] : [step, ...beside];
  return {
    title: `Beside other stores, ${nameOf(step, steps)}`,
    note: 'All took the same load on the same disk, in turn. etcd has three copies of the data, each other store has one.',
    head: ['store', 'writes/s'],
    rows: stores.map(({ load, result }) => [load.mode, formatCount(result.throughput)]),
    bars: stores.map(({ result }) => result.throughput),
    isHalf: true,
  };
}

function emphasizedFigures(run: BenchRun, best: BenchReport): Table {
  const table = figuresTable(run);
  const loads = run.steps.map((step) => nameOf(step, run.steps));
  const chosen = loads.length > 1 ? nameOf(best, run.steps) : null;
  return {
    ...table,
    note: legendOf(best)
      .map(([name, meaning]) => `${name}: ${meaning}.`)
      .join(' '),
    emphasis: table.rows.map(([name = '']) => (name === chosen ? 'chosen' : loads.includes(name) ? 'plain' : 'faint')),
  };
}

function outliersTable(steps: readonly BenchReport[]): Table {
  const rows = steps.flatMap((step) =>
    outliersOf(step).map(({ from, to, effect, seen }) => [
      nameOf(step, steps),
      formatClock(from),
      formatClock(to),
      effect,
      seen,
    ]),
  );
  const head = ['', 'from', 'to', 'what the callers saw', 'seen meanwhile'];
  return { title: 'What happened when', head, rows };
}

function percentileTable(steps: readonly BenchReport[]): Table {
  return {
    title: 'Every percentile',
    head: ['', ...PERCENTILES.map(([, label]) => label), 'longest', 'longest time without a write', 'failed calls'],
    rows: steps.map((step) => [
      nameOf(step, steps),
      ...PERCENTILES.map(([name]) => formatMicros(step.result.latencyMicros[name])),
      formatMicros(step.result.latencyMicros.max),
      formatMicros(step.result.longestGapMicros),
      formatFailures(step.result.errors),
    ]),
  };
}

function settingsTable(steps: readonly BenchReport[]): Table {
  const settings = new Map<string, Set<string>>();
  for (const { load, environment } of steps) {
    for (const [name, value] of Object.entries({ ...load, ...environment })) {
      if (value === null || (environment !== steps[0]?.environment && name in environment)) continue;
      const isMemory = name === 'memoryBytes';
      const words = isMemory ? 'memory' : name.replaceAll(/[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`);
      settings.set(
        words,
        (settings.get(words) ?? new Set()).add(isMemory ? formatBytes(Number(value)) : String(value)),
      );
    }
  }
  return {
    title: 'Measured on',
    head: ['setting', 'value'],
    rows: [...settings].map(([name, values]) => [name, [...values].join(', ')]),
  };
}

/** The run must have a step. */
export function runPageOf(run: BenchRun): string {
  const { steps } = run;
  const best = bestOf(steps);
  const { time } = steps[0]!.environment;
  return pageOf({
    title: `Benchmark of ${formatCounted(steps.length, 'load')}${onHosts(best.cluster)}`,
    subtitle: `${headingOf(steps)}; ${time.slice(0, 16).replace('T', ' ')} UTC`,
    tiles: tilesOf(run),
    warnings: steps.flatMap((step) =>
      [...lateCallsOf(step), ...unseenOf(step)].map((warning) => `${nameOf(step, steps)}: ${warning}.`),
    ),
    charts: [
      ...curvesOf(steps),
      overTime(steps, 'acknowledged'),
      overTime(steps, 'p99Micros'),
      latencyByPercentile(steps),
    ],
    tables: [
      stagesTable(best, steps),
      othersTable(best, run),
      ...(best.cluster === undefined ? [] : [hostsTable(best.cluster)]),
      emphasizedFigures(run, best),
      outliersTable(steps),
      percentileTable(steps),
      settingsTable(steps),
    ],
    summary: findingsOf(run),
    report: run,
  });
}
