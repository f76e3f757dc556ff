/**
 * Builds the tables of a benchmark run for the terminal and the HTML page. A "step" is one measured load of the run.
 */

import { formatCount, formatCounted, formatMicros, formatSize, formatSpeed } from '../../base/format.ts';
import { median } from '../../base/statistics.ts';
import { STAGES } from '../../node/worker/health/stages.ts';
import type { Table } from '../../ops/web/report-page.ts';
import { type Hardware, onePerDrive, quorumDisk, sharersOf } from '../load/hardware.ts';
import type { Latencies } from '../load/latencies.ts';
import { MIN_SAMPLES } from '../load/noise.ts';
import { isReading } from '../load/workload.ts';
import { costTable } from '../machine/costs.ts';
import type { Answer } from './answer.ts';
import { aloneTable, hostsTable } from './host-tables.ts';
import { layersTable, probeTable } from './layers.ts';
import { type BenchReport, callersOf, type WorkloadName } from './report.ts';
import type { BenchRun } from './run.ts';
import {
  answeringSteps,
  depthOf,
  hiddenStallsOf,
  isFixed,
  leadingAnswers,
  nameOf,
  shortNameOf,
  stepOf,
  timesAsMuch,
} from './summary.ts';

/** Returns the measurements of other stores, such as etcd, under the same load as this step. */
export const besideOf = ({ load }: BenchReport, { others }: BenchRun): BenchReport[] =>
  others.filter((other) => JSON.stringify({ ...other.load, mode: load.mode }) === JSON.stringify(load));

/** Returns a sentence for each load that compares its throughput with the throughput of the other stores. */
const ratiosOf = (run: BenchRun): string[] =>
  run.steps.flatMap((step) => {
    const ratios = besideOf(step, run).map(
      ({ load, result }) => `${timesAsMuch(step.result.throughput, result.throughput)} × ${load.mode}`,
    );
    return ratios.length === 0 ? [] : [`${nameOf(step, run.steps)}: the rate is ${ratios.join(', ')}.`];
  });

const latencyCells = ({ p50, p99, count }: Latencies): string[] => [
  ...[p50, p99].map((micros) => (count === 0 ? '' : formatMicros(micros))),
  formatCount(count),
];

const blockOf = ({ load: { batch, blockSize } }: BenchReport): string =>
  (batch === 1 ? '' : `${batch}×`) + (blockSize === 2 ** 20 ? '1 MiB' : formatSize(blockSize));

function resultCells(step: BenchReport, depth: string, rate = step.result.throughput): string[] {
  const speed = formatSpeed(rate * step.load.blockSize).replace(' MiB/s', '');
  // Most reads take their bytes from a reply that has already arrived, so their latency says nothing.
  const latencies = step.load.workload === 'read' ? [] : latencyCells(step.result.latencyMicros);
  return [blockOf(step), depth, formatCount(rate), speed, ...latencies];
}

function searchRow(run: BenchRun, answer: Answer): string[] {
  const { kind = 'maximum', unit, value } = answer;
  const step = stepOf(run, answer);
  const name = {
    maximum: 'maximum rate',
    'within-p99': `p99 ≤ ${formatMicros(run.p99Micros!).replace(/\.0+ /, ' ')}`,
    'queue-depth-1': 'queue depth 1',
    written: 'large writes',
    read: 'large reads',
  }[kind];
  if (value === 0) return [name, blockOf(step), '', 'none'];
  return [name, ...resultCells(step, depthOf(step), unit === 'writes/s' ? value : undefined)];
}

function fixedRows(run: BenchRun, step: BenchReport): string[][] {
  // The name of a closed load is its queue depth already.
  const cells = (it: BenchReport): string[] => resultCells(it, it.load.rate === null ? '' : depthOf(it));
  return [
    [callersOf(step.load), ...cells(step)],
    ...besideOf(step, run).map((other) => [`  ${other.load.mode}`, ...cells(other)]),
  ];
}

/** The table of the first screen. It is empty for a sustained load, whose results span many steps. */
export function resultsTable(run: BenchRun): Table {
  if (run.disk !== undefined) return layersTable(run, run.disk);
  const batch = Math.max(...run.steps.map(({ load }) => load.batch));
  const searched = run.p99Micros === undefined ? [] : leadingAnswers(run);
  return {
    title: 'Results',
    note: [
      ...ratiosOf(run),
      ...(batch > 1 ? [`${batch}× is ${batch} entries per call. Queue depth and samples count calls.`] : []),
      ...hiddenStallsOf(run),
    ].join(' '),
    head: [
      '',
      'block\nsize',
      'queue\ndepth',
      `${isReading(run.steps[0]!.load.workload) ? 'entries' : 'writes'}\na second`,
      'MiB/s',
      'p50',
      'p99',
      'samples',
    ],
    rows: isFixed(run) ? run.steps.flatMap((step) => fixedRows(run, step)) : searched.map((it) => searchRow(run, it)),
  };
}

/** The idle disk was measured at queue depth 1 with writes of this size. Only a like load is compared with it. */
const PROBED_BYTES = 4096;

function tailRow(name: string, { load, result, utilization }: BenchReport, hardware: Hardware): string[] {
  const { p50, p999, max, count } = result.latencyMicros;
  const isLikeProbe = load.rate === null && load.queueDepth === 1 && load.batch * load.blockSize <= PROBED_BYTES;
  const scribes = utilization.filter(({ roles }) => roles.includes('scribe') && result.acknowledged > 0);
  const [syncs, bytes] = (['syncs', 'bytes'] as const).map((what) =>
    median(scribes.map(({ written }) => written[what] / result.throughput)),
  );
  return [
    name,
    count < MIN_SAMPLES.p999 ? '–' : formatMicros(p999),
    formatMicros(max),
    formatCount(count),
    isLikeProbe ? timesAsMuch(p50, quorumDisk(hardware, 'p50Micros')) : '',
    ...(syncs == null || bytes == null ? ['', ''] : [syncs.toFixed(3), formatCount(bytes)]),
  ];
}

/** Returns the write loads from which the run's headline results come. */
export const writesOf = (run: BenchRun): BenchReport[] =>
  answeringSteps(run).filter(({ load }) => !isReading(load.workload));

const tailsTable = (run: BenchRun): Table => ({
  title: 'The slowest calls, and the work of a disk',
  note: 'A p99.9 needs 1,000 samples. The p50 is divided by that of the idle disk only for a like load: up to 4 KiB at queue depth 1. Syncs and bytes are those of one scribe.',
  head: ['', 'p99.9', 'max', 'samples', 'p50 ÷\nidle disk', 'syncs\nper write', 'bytes\nper write'],
  rows: writesOf(run).flatMap((step) => [
    tailRow(nameOf(step, run.steps), step, run.hardware),
    ...besideOf(step, run).map((other) => tailRow(`  ${other.load.mode}`, other, run.hardware)),
  ]),
});

/** Returns a sentence for each kind of limit, with the results that it limits. The headline's evidence is not repeated. */
export function limitsOf(run: BenchRun): string[] {
  const [main] = run.disk === undefined ? leadingAnswers(run) : [];
  const others = run.answers.filter((it) => it !== main && it.limit !== null);
  return [...new Set(others.map(({ limit }) => limit!.kind))].map((kind) => {
    const alike = others.filter(({ limit }) => limit!.kind === kind);
    const names = alike.map((it) => `"${shortNameOf(run, it)}"`).join(', ');
    const { what, remedy } = alike[0]!.limit!;
    if (kind === 'unknown') return `The limit of ${names} ${alike.length === 1 ? what : 'cannot be told'}.`;
    if (kind === main?.limit?.kind) return `The limit of ${names} is also ${what.replace(/:.*/s, '')}.`;
    return `The limit of ${names} is ${what}. What would help: ${remedy}.`;
  });
}

export const stagesTable = (run: BenchRun): Table => ({
  title: 'Where a batch spends its time',
  note: 'queue: it waits for the batch before it. quorum: until a quorum has it on disk; fsync is the part of that on a disk.',
  head: ['stages, p50', ...STAGES, 'samples'],
  rows: writesOf(run).flatMap((step) =>
    step.utilization
      .filter(({ roles }) => roles.includes('leader'))
      .map(({ stages }) => [
        nameOf(step, run.steps),
        ...STAGES.map((stage) => formatMicros(stages[stage].p50Micros)),
        formatCount(stages.quorum.count),
      ]),
  ),
});

/** The tables about the slowest calls and the hardware. */
export const tablesOf = (run: BenchRun): Table[] => [
  ...(run.machine ? [costTable(run.machine)] : []),
  run.sustained?.hardware ? aloneTable(run.sustained.hardware, 'after') : tailsTable(run),
  run.disk === undefined ? aloneTable(run.hardware) : probeTable(run.disk),
  hostsTable(run.hardware),
];

const LOADS: Readonly<Record<WorkloadName, string>> = {
  append: 'Durable writes',
  synthetic: 'Durable synthetic writes',
  set: 'SETs of the key-value store',
  kv: 'SETs by the Redis protocol',
  machine: 'Your commands',
  journal: 'Durable appends',
  log: 'Appends to a replicated log',
  read: 'Reads of the log',
  get: 'Reads at random',
  scan: 'Reads in order',
};

/** Says in a few words what was written, and to how many drives. */
export function subjectOf({ steps, hardware, disk, environment: { scribes } }: BenchRun): string {
  if (disk !== undefined) return 'Durable writes in each layer; the three nodes share this host and drive';
  const { workload, mode } = steps[0]!.load;
  if (scribes === null) return `${LOADS[workload]} ${isReading(workload) ? 'from' : 'to'} ${mode}`;
  const isShared = hardware.scribes.some((it) => sharersOf(hardware, it).length > 1);
  const drives = isShared ? ` that share ${formatCounted(onePerDrive(hardware).length, 'drive')}` : '';
  return `${LOADS[workload]} ${workload === 'log' ? 'on' : 'to'} ${formatCounted(scribes, 'scribe')}${drives}`;
}

/** Names the directory, the device and the file system, if the run has started the system itself. */
export function placeOf({
  environment: { directory },
  hardware,
}: Pick<BenchRun, 'environment' | 'hardware'>): string[] {
  const disk = hardware.scribes[0]?.disk;
  if (directory == null) return [];
  return [`In ${directory}${disk ? `, on ${disk.device ?? 'an unknown device'} with ${disk.fileSystem}` : ''}`];
}

const MODES: Readonly<Record<string, string>> = {
  embedded: 'through a worker in this process',
  client: 'through a worker in another process',
  nodes: 'through nodes with TLS',
  ReplicatedLog: 'through nodes with TLS',
  'running cluster': 'a running cluster',
};

/** Describes the workload and the system under test in one line. */
export const headingOf = (run: BenchRun): string => [subjectOf(run), ...setupOf(run)].join('; ');

/** Says how the calls have travelled, and how they were written. */
export function setupOf(run: BenchRun): string[] {
  const { mode, compressibility } = run.steps.at(-1)!.load;
  const { scribes, writeMode, transport, directIo } = run.environment;
  const system = [
    scribes !== null && `${MODES[mode] ?? mode}; links: ${transport}`,
    compressibility > 0 && `values ${compressibility} % compressible`,
    writeMode !== null && `disk writes by ${writeMode}${directIo === false ? ', buffered' : ''}`,
  ];
  return system.filter((clause) => clause !== false);
}
