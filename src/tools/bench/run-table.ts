/**
 * Builds the tables of a benchmark run for the terminal and the HTML page. A "step" is one measured load of the run.
 * The columns "× disk" compare a step's rate and latency with those of the raw disk, which was measured beforehand.
 */

import { formatCount, formatCounted, formatMicros } from '../../base/format.ts';
import { median } from '../../base/statistics.ts';
import { STAGES } from '../../node/worker/health/stages.ts';
import type { Table } from '../../ops/web/report-page.ts';
import { type Hardware, quorumDisk } from '../load/hardware.ts';
import type { Latencies } from '../load/latencies.ts';
import { costTable } from '../machine/costs.ts';
import { aloneTable, hostsTable } from './host-tables.ts';
import type { BenchReport, WorkloadName } from './report.ts';
import type { BenchRun } from './run.ts';
import { answeringSteps, nameOf, timesAsMuch } from './summary.ts';

/** Returns the measurements of other stores, such as etcd, under the same load as this step. */
export const besideOf = ({ load }: BenchReport, { others }: BenchRun): BenchReport[] =>
  others.filter((other) => JSON.stringify({ ...other.load, mode: load.mode }) === JSON.stringify(load));

/** Returns a line for each load that compares its throughput with the throughput of the other stores. */
export const ratiosOf = (run: BenchRun): string[] =>
  run.steps.flatMap((step) => {
    const ratios = besideOf(step, run).map(
      ({ load, result }) => `${timesAsMuch(step.result.throughput, result.throughput)} × ${load.mode}`,
    );
    return ratios.length === 0 ? [] : [`${nameOf(step, run.steps)}: writes/s are ${ratios.join(', ')}`];
  });

const latencyCells = ({ p50, p99, p999, max }: Latencies, alone?: number): string[] => [
  formatMicros(p50),
  timesAsMuch(p50, alone),
  ...[p99, p999, max].map(formatMicros),
];

function rowOf(name: string, { result, utilization }: BenchReport, hardware: Hardware): string[] {
  const scribes = utilization.filter(({ roles }) => roles.includes('scribe') && result.acknowledged > 0);
  const [syncs, bytes] = (['syncs', 'bytes'] as const).map((what) =>
    median(scribes.map(({ written }) => written[what] / result.throughput)),
  );
  return [
    name,
    formatCount(result.throughput),
    timesAsMuch(result.throughput, quorumDisk(hardware, 'writesPerSecond')),
    ...latencyCells(result.latencyMicros, quorumDisk(hardware, 'p50Micros')),
    ...(syncs == null || bytes == null ? ['', ''] : [syncs.toFixed(3), formatCount(bytes)]),
  ];
}

/** Returns the write loads from which the run's headline results come. */
export const writesOf = (run: BenchRun): BenchReport[] =>
  answeringSteps(run).filter(({ load }) => load.workload !== 'read');

export const statsTable = (run: BenchRun): Table => ({
  title: 'Measurements',
  note: "× disk: the value to its left, divided by that of a quorum's disk alone. syncs, bytes: what a scribe wrote for each write.",
  head: ['', 'writes/s', '× disk', 'p50', '× disk', 'p99', 'p99.9', 'max', 'syncs', 'bytes'],
  rows: writesOf(run).flatMap((step) => [
    rowOf(nameOf(step, run.steps), step, run.hardware),
    ...(step.reader === undefined ? [] : [['  to a reader', '', '', ...latencyCells(step.reader.latencyMicros)]]),
    ...besideOf(step, run).map((other) => rowOf(`  ${other.load.mode}`, other, run.hardware)),
  ]),
});

export const stagesTable = (run: BenchRun): Table => ({
  title: 'Where a batch spends its time',
  note: 'queue: it waits for the batch before it. quorum: until a quorum has it on disk; fsync is the part of that on a disk.',
  head: ['stages, p50', ...STAGES],
  rows: writesOf(run).flatMap((step) =>
    step.utilization
      .filter(({ roles }) => roles.includes('leader'))
      .map(({ stages }) => [nameOf(step, run.steps), ...STAGES.map((stage) => formatMicros(stages[stage].p50Micros))]),
  ),
});

/** The tables that both the terminal and the page show. */
export const tablesOf = (run: BenchRun): Table[] => [
  hostsTable(run.hardware),
  aloneTable(run.hardware),
  run.sustained?.hardware ? aloneTable(run.sustained.hardware, 'after') : statsTable(run),
  ...(run.machine ? [costTable(run.machine)] : []),
];

const LOADS: Readonly<Record<WorkloadName, string>> = {
  append: 'that the state machine only counts',
  synthetic: 'of synthetic load, which no state machine sees',
  set: 'as SET commands to the key-value store',
  kv: 'as SET by the Redis protocol',
  machine: 'as commands of your state machine',
  journal: 'appended to a log',
  read: 'read from the log',
};

const MODES: Readonly<Record<string, string>> = {
  embedded: 'through a worker in this process',
  client: 'through a worker in another process',
  'running cluster': 'to a running cluster',
};

/** Returns a one-line heading that describes the workload and the system under test. */
export function headingOf({ steps, environment }: BenchRun): string {
  const { workload, mode } = steps[0]!.load;
  const { scribes, writeMode, transport, directIo } = environment;
  const system = [
    scribes !== null && `${formatCounted(scribes, 'scribe')}, links: ${transport}`,
    writeMode !== null && `disk writes by ${writeMode}${directIo === false ? ', buffered' : ''}`,
  ];
  return [`Records ${LOADS[workload]}, ${MODES[mode] ?? mode}`, ...system.filter(Boolean)].join('; ');
}
