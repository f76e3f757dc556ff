/** Puts reports of one machine in the order of time, to show how each load has changed from version to version. */
import { formatCount, formatMicros } from '../../base/format.ts';
import { type Chart, namedTicks, pageOf, type Table } from '../../web/report-page.ts';
import { callersOf, timesAsMuch } from './findings.ts';
import type { BenchReport } from './report.ts';
import type { BenchRun } from './run.ts';

export interface NamedRun {
  readonly name: string;
  /** Has at least one step. */
  readonly run: BenchRun;
}

/** One load in each report that has it, the oldest first. */
interface Trend {
  readonly title: string;
  readonly points: { readonly name: string; readonly step: BenchReport }[];
}

export interface History {
  /** That of the newest report. */
  readonly machine: string;
  readonly trends: readonly Trend[];
  /** Names of the reports that are left out, because they were made on another machine or disk. */
  readonly elsewhere: readonly string[];
}

const timeOf = ({ run }: NamedRun): number => Date.parse(run.steps[0]!.environment.time);

function machineOf({ run }: NamedRun): string {
  const { cpu, cores, device, fileSystem } = run.steps[0]!.environment;
  return [cpu, `${cores} cores`, device, fileSystem].filter((detail) => detail !== null).join(', ');
}

/** Names all that must be equal for two steps to be the same load. */
function titleOf(step: BenchReport): string {
  const { workload, mode, batch, valueBytes, entropy, rate, outstanding } = step.load;
  const { scribes } = step.environment;
  return [
    `${workload} (${mode})`,
    callersOf(step),
    rate !== null && `at most ${formatCount(outstanding)} at once`,
    batch > 1 && `${batch} per call`,
    `${formatCount(valueBytes)} B`,
    entropy < 1 && `entropy ${entropy}`,
    scribes !== null && `${scribes} scribes`,
    Boolean(step.reader) && 'with a reader',
  ]
    .filter((detail) => detail !== false)
    .join(', ');
}

/** `runs`: at least one. */
export function historyOf(runs: readonly NamedRun[]): History {
  const sorted = runs.toSorted((left, right) => timeOf(left) - timeOf(right));
  const machine = machineOf(sorted.at(-1)!);
  const trends = new Map<string, Trend>();
  for (const { name, run } of sorted.filter((one) => machineOf(one) === machine))
    for (const step of run.steps) {
      const title = titleOf(step);
      if (!trends.has(title)) trends.set(title, { title, points: [] });
      trends.get(title)!.points.push({ name, step });
    }
  const elsewhere = sorted.filter((one) => machineOf(one) !== machine).map(({ name }) => name);
  return { machine, trends: [...trends.values()], elsewhere };
}

export const tableOfTrend = ({ title, points }: Trend): Table => ({
  title,
  head: ['report', 'made', 'version', 'writes/s', '× first', '× disk', 'p50', '× disk', 'p99', '× disk'],
  rows: points.map(({ name, step: { result, diskAlone, environment } }) => [
    name,
    environment.time.slice(0, 16).replace('T', ' '),
    environment.version,
    formatCount(result.throughput),
    timesAsMuch(result.throughput, points[0]!.step.result.throughput),
    timesAsMuch(result.throughput, diskAlone?.writesPerSecond),
    ...(['p50', 'p99'] as const).flatMap((percentile) => [
      formatMicros(result.latencyMicros[percentile]),
      timesAsMuch(result.latencyMicros[percentile], diskAlone?.latencyMicros[percentile]),
    ]),
  ]),
});

function chartsOf({ title, points }: Trend): Chart[] {
  const x = { label: 'report', ...namedTicks(points.map(({ name }) => name)) };
  const line = (name: string, figure: (step: BenchReport) => number | undefined) => ({
    name,
    values: points.map(({ step }) => figure(step) || null),
  });
  const note = 'If the line of the disk moves in the same way, the machine has changed and not the program.';
  const throughputs = [
    line('this load', ({ result }) => result.throughput),
    line('the disk alone', ({ diskAlone }) => diskAlone?.writesPerSecond),
  ];
  const latencies = [
    line('median', ({ result }) => result.latencyMicros.p50),
    line('99 %', ({ result }) => result.latencyMicros.p99),
    line('median of the disk alone', ({ diskAlone }) => diskAlone?.latencyMicros.p50),
  ];
  return [
    { title, note, unit: 'writes per second', x, series: throughputs },
    { title: `${title}, latency`, note, unit: 'µs', isLogarithmic: true, x, series: latencies },
  ];
}

function changeOf({ title, points }: Trend): string {
  const [first, last] = [points[0]!, points.at(-1)!];
  if (first === last) return `${title}: only ${first.name} has this load.`;
  const [before, after] = [first.step.result, last.step.result];
  const throughput = timesAsMuch(after.throughput, before.throughput);
  const p99 = timesAsMuch(after.latencyMicros.p99, before.latencyMicros.p99);
  return `${title}: ${last.name} has ${throughput} × the throughput of ${first.name}, and ${p99} × its p99.`;
}

export const historyPageOf = (history: History): string =>
  pageOf({
    title: `scriptorium bench over time, on ${history.machine}`,
    summary: [...history.trends.map(changeOf), 'The command bench compare tells whether a change is more than chance.'],
    charts: history.trends.filter(({ points }) => points.length > 1).flatMap(chartsOf),
    tables: history.trends.map(tableOfTrend),
    report: history,
  });
