/**
 * Puts a benchmark run into a `Page`, which the terminal and the HTML file both show: its headline results, charts and
 * tables. A *step* is the report of one measured load.
 */
import { formatCount, formatMicros, formatUtcMinute } from '../../base/format.ts';
import { type Chart, type ChartEvent, formatClock, type Line } from '../../ops/web/browser/data.ts';
import type { Page, Table } from '../../ops/web/report-page.ts';
import { type Hardware, quorumDisk } from '../load/hardware.ts';
import type { Latencies } from '../load/latencies.ts';
import { MIN_SAMPLES } from '../load/noise.ts';
import { pointsOf, Series } from '../load/series.ts';
import { axisOf, latencyChart, speedChart } from '../load/series-charts.ts';
import { onHosts, threadsTable } from './host-tables.ts';
import { loadCurves, openCurves, openPoints, searchedRates } from './load-curves.ts';
import { outliersOf } from './outliers.ts';
import type { BenchReport } from './report.ts';
import type { BenchRun } from './run.ts';
import {
  besideOf,
  limitsOf,
  placeOf,
  resultsTable,
  setupOf,
  stagesTable,
  subjectOf,
  tablesOf,
  writesOf,
} from './run-table.ts';
import { bestOf, headlineOf, nameOf, noticesOf } from './summary.ts';

const PERCENTILES = ['p50', 'p90', 'p99', 'p999', 'p9999'] as const;

/** The maximum number of loads in one chart. More lines would be hard to distinguish. */
const MAX_LINES = 4;

/** Selects the loads to plot: all of them if there are few, and otherwise the first, the best and the last. */
const featuredOf = (steps: readonly BenchReport[]): readonly BenchReport[] =>
  steps.length <= MAX_LINES ? steps : [...new Set([steps[0]!, bestOf(steps), steps.at(-1)!])];

/** Makes the charts of p50 and p99 latency against throughput. Returns none if fewer than two loads got answers. */
function curvesOf(steps: readonly BenchReport[]): Chart[] {
  const answered = steps.filter(({ result }) => result.acknowledged > 0);
  if (answered.length < 2) return [];
  const best = bestOf(steps);
  const hasSizes = new Set(steps.map(({ load }) => load.blockSize)).size > 1;
  return (['p50', 'p99'] as const).map((percentile) => {
    const points = answered.map((step) => ({
      line: `${formatCount(step.load.batch)} per call${hasSizes ? `, ${formatCount(step.load.blockSize)} B` : ''}`,
      queueDepth: step.load.queueDepth,
      throughput: step.result.throughput,
      micros: step.result.latencyMicros[percentile],
      isChosen: step === best,
    }));
    return loadCurves(points, percentile, 'writes');
  });
}

function latencyByPercentile(steps: readonly BenchReport[], hardware: Hardware): Chart {
  const line = (name: string, latencies: Partial<Latencies> | undefined): Line[] => {
    if (latencies === undefined) return [];
    const values = PERCENTILES.map(
      (key) => ((latencies.count ?? Infinity) >= MIN_SAMPLES[key] && latencies[key]) || null,
    );
    // The line skips percentiles that were not measured.
    return [{ name, values, order: [...values.keys()].filter((at) => values[at] !== null) }];
  };
  return {
    title: 'Latency by percentile',
    note: 'Above p99 stands the time in which 99 % of the calls were answered. A line ends where its load has too few samples. The scale is logarithmic.',
    unit: 'µs',
    isLogarithmic: true,
    x: {
      label: 'percentile',
      scale: 'names',
      values: PERCENTILES.map((_, at) => at),
      names: PERCENTILES.map((key) => key.replace('p999', 'p99.9')),
    },
    series: [
      ...featuredOf(steps).flatMap((step) => line(nameOf(step, steps), step.result.latencyMicros)),
      ...line('idle disk, queue depth 1, 4 KiB', {
        p50: quorumDisk(hardware, 'p50Micros') ?? 0,
        p99: quorumDisk(hardware, 'p99Micros') ?? 0,
      }),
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

function overTime(steps: readonly BenchReport[], metric: 'acknowledged' | 'p99Micros'): Chart {
  const featured = featuredOf(steps);
  const [longest = []] = featured
    .map(({ result }) => result.perSecond)
    .sort((left, right) => right.length - left.length);
  const isLatency = metric === 'p99Micros';
  return {
    title: isLatency ? 'Latency (p99) over time' : 'Throughput over time',
    note: isLatency
      ? '99 % of the calls in each second took at most this long. Seconds that stand out are shaded, and listed in a table below.'
      : 'A line that falls or breaks off shows a stall. Each load begins at 00:00.',
    unit: isLatency ? 'µs' : 'per second',
    isLogarithmic: isLatency || featured.length > 1,
    x: axisOf(pointsOf(longest)),
    events: featured.flatMap((step) => eventsOf(step, steps.length === 1 ? '' : `${nameOf(step, steps)}: `)),
    series: featured.map((step) => ({
      name: nameOf(step, steps),
      // Zeros become gaps, because a logarithmic scale cannot show them.
      values: longest.map((_, at) => step.result.perSecond[at]?.[metric] || null),
    })),
  };
}

/**
 * Makes the charts of a sustained load, which is one long load. The load has one report for each period of time, and
 * each chart joins these reports on one time axis.
 */
function sustainedCharts({ steps, sustained }: BenchRun): Chart[] {
  const { points } = new Series(pointsOf(steps.flatMap(({ result }) => result.perSecond)));
  const events = sustained?.dropSecond == null ? [] : [{ from: sustained.dropSecond, label: 'the drop' }];
  return [
    speedChart(points, steps[0]!.load.blockSize, {
      title: 'Written',
      note: 'A step down shows the end of a cache or a credit.',
      events,
    }),
    latencyChart(points, {
      title: 'Latency',
      note: 'A point that covers several seconds shows the worst of them.',
      events,
    }),
  ];
}

function chartsOf(run: BenchRun): Chart[] {
  if (run.sustained !== undefined) return sustainedCharts(run);
  if (run.disk !== undefined) {
    const lone = run.steps.filter(({ load }) => load.queueDepth === 1);
    return [
      latencyByPercentile(lone, run.hardware),
      overTime(
        run.steps.filter((it) => !lone.includes(it)),
        'acknowledged',
      ),
    ];
  }
  const steps = writesOf(run);
  const percentiles = latencyByPercentile(steps, run.hardware);
  if (run.p99Micros === undefined)
    return [...curvesOf(steps), overTime(steps, 'acknowledged'), overTime(steps, 'p99Micros'), percentiles];
  const points = openPoints(run, 'p99');
  const searched = searchedRates(run);
  const small = points.filter(({ line }) => searched.has(line));
  const others = points.filter(({ line }) => !searched.has(line));
  return [
    openCurves(small, 'p99', run.p99Micros),
    { ...openCurves(others, 'p99'), title: `Latency (p99): ${others[0]?.line}` },
    openCurves(openPoints(run, 'p50'), 'p50'),
    percentiles,
  ].filter(({ series }) => series.length > 0);
}

/** Makes the table that compares this load's throughput with that of other stores, such as etcd. */
function othersTable(step: BenchReport, run: BenchRun): Table {
  const { steps } = run;
  const beside = besideOf(step, run);
  const stores = beside.length === 0 ? [] : [step, ...beside];
  return {
    title: `Beside other stores, ${nameOf(step, steps)}`,
    note: 'All took the same load on the same disk, in turn. etcd has three copies of the data, each other store has one.',
    head: ['store', 'per second'],
    rows: stores.map(({ load, result }) => [load.mode, formatCount(result.throughput)]),
    bars: stores.map(({ result }) => result.throughput),
    isHalf: true,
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

/** The run must contain at least one measured load. */
export function runPage(run: BenchRun): Page {
  const { time, version, node } = run.environment;
  const steps = writesOf(run);
  const heavy = steps.length === 1 ? steps : featuredOf(steps).filter(({ load }) => load.queueDepth > 1);
  const named = (step: BenchReport, at: number): string =>
    run.sustained === undefined ? nameOf(step, run.steps) : at === 0 ? 'at first' : 'in the end';
  return {
    title: `Benchmark${onHosts(run.hardware)}`,
    subtitle: `${[subjectOf(run), ...placeOf(run)].join('. ')}.`,
    ...headlineOf(run),
    leading: [resultsTable(run)],
    charts: chartsOf(run),
    tables: [
      othersTable(bestOf(run.steps), run),
      ...tablesOf(run),
      ...heavy.map((step, at) => threadsTable(step.utilization, named(step, at))),
      ...(run.sustained === undefined ? [stagesTable(run), outliersTable(steps)] : []),
    ],
    summary: [
      ...limitsOf(run),
      ...noticesOf(run),
      `${[`Version ${version} on Node ${node}`, ...setupOf(run)].join('; ')}; ${formatUtcMinute(time)}.`,
    ],
    // The page embeds the raw report. For a sustained load, the steps are left out: such a load can last a day, and the
    // histograms of all its steps would overwhelm a browser.
    report: run.sustained === undefined ? run : { ...run, steps: [] },
  };
}
