/** Draws a run as one HTML page: the findings in sentences, the charts, and the figures. */
import { formatFailures, formatMicros } from '../../base/format.ts';
import { type Chart, formatClock } from '../../web/browser/data.ts';
import { namedTicks, type Page, pageOf, type Table, timeAxis } from '../../web/report-page.ts';
import type { Latencies } from '../load/latencies.ts';
import { callersOf, findingsOf, nameOf } from './findings.ts';
import { outliersOf } from './outliers.ts';
import type { BenchReport } from './report.ts';
import type { BenchRun } from './run.ts';
import { HEAD, isBeside, rowsOf } from './run-table.ts';

type Percentile = keyof Omit<Latencies, 'max'>;

const PERCENTILES: readonly (readonly [Percentile, string])[] = [
  ['p50', '50 %'],
  ['p90', '90 %'],
  ['p99', '99 %'],
  ['p999', '99.9 %'],
  ['p9999', '99.99 %'],
];

/** Of the disk alone, the figures right before the last load are drawn. */
function latencyByPercentile(steps: readonly BenchReport[]): Chart {
  const percentiles = (latencies: Partial<Latencies>): (number | null)[] =>
    PERCENTILES.map(([name]) => latencies[name] ?? null);
  const alone = steps.at(-1)?.diskAlone;
  return {
    title: 'Latency by percentile',
    note: 'Read it like this: above “99 %” stands the time in which 99 % of the calls were answered. The scale is logarithmic.',
    unit: 'µs',
    isLogarithmic: true,
    x: { label: 'share of the calls that were faster', ...namedTicks(PERCENTILES.map(([, label]) => label)) },
    series: [
      ...steps.map((step) => ({ name: nameOf(step, steps), values: percentiles(step.result.latencyMicros) })),
      ...steps
        .filter(({ load }) => load.rate !== null)
        .map((step) => ({
          name: `${nameOf(step, steps)}, from when the call was made`,
          values: percentiles(step.result.serviceMicros),
        })),
      ...steps.flatMap((step) =>
        step.reader === undefined
          ? []
          : [{ name: `${nameOf(step, steps)}, to a reader`, values: percentiles(step.reader.latencyMicros) }],
      ),
      ...(alone == null ? [] : [{ name: 'the disk alone', values: percentiles(alone.latencyMicros) }]),
    ],
  };
}

function overTime(steps: readonly BenchReport[], figure: 'acknowledged' | 'p99Micros'): Chart {
  const seconds = Math.max(...steps.map(({ result }) => result.perSecond.length));
  const isLatency = figure === 'p99Micros';
  return {
    title: isLatency ? 'Latency over time, 99 %' : 'Throughput over time',
    note: isLatency
      ? '99 % of the calls in each second took at most this long. Shaded moments stand out: a table below says what was seen in them.'
      : 'Writes that were acknowledged in each second. A line that falls or breaks off shows a stall. Each load begins at 00:00.',
    unit: isLatency ? 'µs' : 'writes per second',
    isLogarithmic: true,
    x: timeAxis(seconds),
    bands: steps.flatMap((step) => outliersOf(step).map(({ from, to }) => ({ from, to, label: nameOf(step, steps) }))),
    series: steps.map((step) => ({
      name: nameOf(step, steps),
      // A logarithmic scale has no place for 0.
      values: Array.from({ length: seconds }, (_, at) => step.result.perSecond[at]?.[figure] || null),
    })),
  };
}

const STAGES = { queue: 'queue', encode: 'encode', quorum: 'quorum', fsync: 'fsync', apply: 'apply', reply: 'reply' };

function stagesOf(step: BenchReport): Chart[] {
  const { stages } = step;
  if (stages === null) return [];
  const names = Object.keys(STAGES);
  return [
    {
      title: `Where a batch spends its time, ${callersOf(step)}`,
      note: 'queue: waits for the batch before it. quorum: on its way until a majority of scribes has it on the disk; fsync is the part of that on a disk. apply: in the state machine.',
      unit: 'µs',
      isBars: true,
      x: { label: 'stage', ...namedTicks(names) },
      series: [
        { name: 'median', values: names.map((name) => stages[name]?.p50Micros ?? null) },
        { name: '99 %', values: names.map((name) => stages[name]?.p99Micros ?? null) },
      ],
    },
  ];
}

function syncsOf(steps: readonly BenchReport[]): Chart[] {
  if (steps.every(({ disk }) => disk === null)) return [];
  return [
    {
      title: 'Syncs of one disk',
      note: 'Writes that wait together share a sync (group commit). So the more calls are in flight, the lower the bar.',
      unit: 'for 1,000 acknowledged writes',
      isBars: true,
      x: { label: 'load', ...namedTicks(steps.map((step) => nameOf(step, steps))) },
      series: [{ name: 'syncs', values: steps.map(({ disk }) => disk?.syncsPerThousandEntries ?? null) }],
    },
  ];
}

/** With more than two steps, one look should show where more load no longer helps. */
function sweepOf(steps: readonly BenchReport[]): Chart[] {
  if (steps.length < 3) return [];
  const x = { label: 'load', ...namedTicks(steps.map((step) => nameOf(step, steps))) };
  const latency = (percentile: 'p50' | 'p99') => steps.map(({ result }) => result.latencyMicros[percentile]);
  return [
    {
      title: 'Throughput by load',
      note: 'Where the bars stop growing, more load only makes calls wait.',
      unit: 'writes per second',
      isBars: true,
      x,
      series: [{ name: 'writes per second', values: steps.map(({ result }) => result.throughput) }],
    },
    {
      title: 'Latency by load',
      note: 'The price of more load: every call waits for more others.',
      unit: 'µs',
      isLogarithmic: true,
      x,
      series: [
        { name: 'median', values: latency('p50') },
        { name: '99 %', values: latency('p99') },
      ],
    },
  ];
}

/** Compares the stores under the last load. */
function othersOf({ steps, others }: BenchRun): Chart[] {
  const last = steps.at(-1);
  if (last === undefined || others.length === 0) return [];
  const stores = new Map(
    [last, ...others.filter((other) => isBeside(last, other))].map((report) => [
      report.load.mode,
      report.result.throughput,
    ]),
  );
  return [
    {
      title: `Beside other stores, ${nameOf(last, steps)}`,
      note: 'All took the same load on the same disk, in turn. etcd has three copies of the data, each other store has one.',
      unit: 'writes per second',
      isBars: true,
      x: { label: 'store', ...namedTicks([...stores.keys()]) },
      series: [{ name: 'writes per second', values: [...stores.values()] }],
    },
  ];
}

function outliersTable(steps: readonly BenchReport[]): Table[] {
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
  return rows.length === 0 ? [] : [{ title: 'What happened when', head, rows }];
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
      const words = name.replaceAll(/[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`);
      settings.set(words, (settings.get(words) ?? new Set()).add(String(value)));
    }
  }
  return {
    title: 'Measured on',
    head: ['setting', 'value'],
    rows: [...settings].map(([name, values]) => [name, [...values].join(', ')]),
  };
}

export function runPageOf(run: BenchRun): string {
  const { steps } = run;
  const [first] = steps;
  const page: Page = {
    title: `scriptorium bench, ${first?.environment.time.slice(0, 16).replace('T', ' ') ?? 'nothing measured'}`,
    summary: findingsOf(run),
    charts:
      first === undefined
        ? []
        : [
            ...othersOf(run),
            ...sweepOf(steps),
            latencyByPercentile(steps),
            overTime(steps, 'acknowledged'),
            overTime(steps, 'p99Micros'),
            ...stagesOf(steps.at(-1)!),
            ...syncsOf(steps),
          ],
    tables:
      first === undefined
        ? []
        : [
            { title: 'Figures', head: HEAD, rows: rowsOf(run) },
            ...outliersTable(steps),
            percentileTable(steps),
            settingsTable(steps),
          ],
    report: run,
  };
  return pageOf(page);
}
