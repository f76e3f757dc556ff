/** Measures the disk alone with fio: one durable write of 4 KiB at a time, with O_DIRECT and O_DSYNC. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import type { Latencies } from '../load/latencies.ts';

interface DiskFigures {
  /** Time of one durable write. */
  readonly latencyMicros: Latencies;
  readonly writesPerSecond: number;
}

const run = promisify(execFile);

const numberAt = (value: unknown, path: readonly string[]): number => {
  let at: unknown = value;
  for (const key of path) at = typeof at === 'object' && at !== null ? (at as Record<string, unknown>)[key] : undefined;
  if (typeof at !== 'number') throw new Error(`fio reported no ${path.join('.')}`);
  return at;
};

/** Returns null if fio is not installed or cannot measure this file system. fio overwrites existing blocks, as the log does in preallocated segments. */
export async function measureDisk(directory: string, seconds: number): Promise<DiskFigures | null> {
  const args = ['--name=disk', `--directory=${directory}`, '--rw=write', '--bs=4k', '--size=16m', '--overwrite=1'];
  const how = ['--direct=1', '--sync=dsync', '--ioengine=psync', '--time_based', `--runtime=${seconds}`];
  const shown = ['--unlink=1', '--output-format=json', '--percentile_list=50:90:99:99.9:99.99'];
  try {
    const { stdout } = await run('fio', [...args, ...how, ...shown]);
    const report: unknown = JSON.parse(stdout.slice(stdout.indexOf('{')));
    const micros = (...path: readonly string[]): number =>
      numberAt(report, ['jobs', '0', 'write', 'clat_ns', ...path]) / 1000;
    // fio rounds percentiles up, so some can be above the maximum.
    const percentile = (percent: number): number => Math.min(micros('max'), micros('percentile', percent.toFixed(6)));
    return {
      latencyMicros: {
        p50: percentile(50),
        p90: percentile(90),
        p99: percentile(99),
        p999: percentile(99.9),
        p9999: percentile(99.99),
        max: micros('max'),
      },
      writesPerSecond: numberAt(report, ['jobs', '0', 'write', 'iops']),
    };
  } catch (error) {
    if (error instanceof Error && 'code' in error) return null;
    throw error;
  }
}
