/** Puts the figures of a run into a table: each load below the disk alone, which was measured right before it. */
import { formatCount, formatMicros } from '../../base/format.ts';
import { nameOf, timesAsMuch } from './findings.ts';
import type { BenchReport, WorkloadName } from './report.ts';
import type { BenchRun } from './run.ts';

export const HEAD = ['', 'writes/s', '× disk', 'p50', '× disk', 'p99', '× disk', 'p99.9', 'max', 'syncs', 'bytes'];

/** Whether another store took the same load as this step. */
export const isBeside = (step: BenchReport, { load }: BenchReport): boolean =>
  JSON.stringify({ ...load, mode: '' }) === JSON.stringify({ ...step.load, mode: '' });

/** Returns the rows of all loads, each after the disk alone and before other stores with the same load. */
export const rowsOf = ({ steps, others }: BenchRun): string[][] =>
  steps.flatMap((step) => [
    ...diskRow(step),
    figuresOf(nameOf(step, steps), step),
    ...readerRow(step),
    ...others.filter((other) => isBeside(step, other)).map((other) => figuresOf(`  ${other.load.mode}`, other)),
  ]);

/** Says for each load how its throughput compares with that of each other store. */
export const ratiosOf = ({ steps, others }: BenchRun): string[] =>
  steps.flatMap((step) => {
    const ratios = others
      .filter((other) => isBeside(step, other))
      .map(({ load, result }) => `${timesAsMuch(step.result.throughput, result.throughput)} × ${load.mode}`);
    return ratios.length === 0 ? [] : [`${nameOf(step, steps)}: writes/s are ${ratios.join(', ')}`];
  });

function figuresOf(name: string, { result, diskAlone, disk }: BenchReport): string[] {
  const { p50, p99, p999, max } = result.latencyMicros;
  const alone = diskAlone?.latencyMicros;
  return [
    name,
    formatCount(result.throughput),
    timesAsMuch(result.throughput, diskAlone?.writesPerSecond),
    formatMicros(p50),
    timesAsMuch(p50, alone?.p50),
    formatMicros(p99),
    timesAsMuch(p99, alone?.p99),
    formatMicros(p999),
    formatMicros(max),
    disk === null ? '' : (disk.syncsPerThousandEntries / 1000).toFixed(disk.syncsPerThousandEntries < 100 ? 3 : 2),
    disk === null ? '' : formatCount(disk.bytesPerEntry),
  ];
}

function readerRow({ reader }: BenchReport): string[][] {
  if (reader === undefined) return [];
  const { p50, p99, p999, max } = reader.latencyMicros;
  return [
    [
      '  to a reader',
      '',
      '',
      formatMicros(p50),
      '',
      formatMicros(p99),
      '',
      formatMicros(p999),
      formatMicros(max),
      '',
      '',
    ],
  ];
}

function diskRow({ diskAlone }: BenchReport): string[][] {
  if (diskAlone === null) return [];
  const { writesPerSecond, latencyMicros } = diskAlone;
  const { p50, p99, p999, max } = latencyMicros;
  const micros = (value: number | undefined): string => (value === undefined ? '' : formatMicros(value));
  return [
    [
      'disk alone',
      formatCount(writesPerSecond),
      '',
      micros(p50),
      '',
      micros(p99),
      '',
      micros(p999),
      micros(max),
      '',
      '',
    ],
  ];
}

const listOf = (details: readonly (string | null)[]): string => details.filter((detail) => detail !== null).join(', ');

const LOADS: Readonly<Record<WorkloadName, string>> = {
  append: 'appends',
  set: 'SET commands',
  kv: 'SET by the Redis protocol',
  journal: 'appends',
};

/** Describes in two lines what was measured and where. */
export function environmentOf({ load, environment }: BenchReport): string[][] {
  const { scribes, writeMode, transport, directIo, fileSystem, device, loadAverage, cores } = environment;
  const writes = directIo === false ? `${writeMode}, buffered` : writeMode;
  return [
    [
      'system',
      listOf([
        LOADS[load.workload],
        load.mode,
        scribes === null ? null : `${scribes} scribes`,
        writes,
        `links by ${transport}`,
      ]),
    ],
    ['machine', listOf([`load ${loadAverage.toFixed(1)} on ${cores} cores`, fileSystem, device])],
  ];
}

/** Says what the columns mean whose names are short. */
export function legendOf({ diskAlone, disk }: BenchReport): string[][] {
  const alone = `one durable write of 4 KiB at a time, by ${diskAlone?.measuredWith}, right before each load`;
  const written = 'what one scribe wrote to its disk for each acknowledged write';
  return [
    ...(diskAlone === null ? [] : [['disk alone', alone]]),
    ...(disk === null ? [] : [['syncs, bytes', written]]),
  ];
}
