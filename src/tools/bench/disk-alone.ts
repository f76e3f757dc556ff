/** Measures how fast the disk is on its own, in the same minute as the load that is compared with it. */

import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { type DiskProbe, probeDisk } from '../../storage/journal-tools.ts';
import { makeScratchDirectory } from '../../storage/scratch-directory.ts';
import type { Latencies } from '../load/latencies.ts';

/** One durable write of 4 KiB at a time: what a program gets that writes to the disk without group commit. */
export interface DiskAlone {
  readonly measuredWith: 'fio' | 'probe-disk';
  readonly writesPerSecond: number;
  /** `probe-disk` measures only `p50` and `p99`. */
  readonly latencyMicros: Pick<Latencies, 'p50' | 'p99'> & Partial<Latencies>;
}

const PROBE_WRITES = 200;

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

/**
 * Measures the disk alone with fio: one durable write of 4 KiB at a time, with O_DIRECT and O_DSYNC. Returns null if
 * fio is not installed or cannot measure this file system. fio overwrites existing blocks, as the log does in
 * preallocated segments.
 */
async function measureDisk(directory: string, seconds: number): Promise<DiskFigures | null> {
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

/** Measures the disk of directory `parent` for `seconds` seconds with fio, or shorter with `probe-disk` if fio is missing. */
export async function measureDiskAlone(parent: string, seconds: number): Promise<DiskAlone | null> {
  await using directory = await makeScratchDirectory(parent, 'disk-alone');
  const measured = await measureDisk(directory.path, seconds);
  if (measured === null) return aloneIn(await probeDisk(directory.path, PROBE_WRITES));
  return { measuredWith: 'fio', ...measured };
}

/** Returns the result of the best write mode; null if no mode works on this file system. */
export function aloneIn({ rows }: Pick<DiskProbe, 'rows'>): DiskAlone | null {
  const single = rows.filter(({ inFlight, failure }) => inFlight === 1 && failure === null);
  const bytes = Math.min(...single.map((row) => row.bytes));
  const [best] = single.filter((row) => row.bytes === bytes).sort((left, right) => left.p50Micros - right.p50Micros);
  if (best === undefined) return null;
  const { writesPerSecond, p50Micros, p99Micros } = best;
  return { measuredWith: 'probe-disk', writesPerSecond, latencyMicros: { p50: p50Micros, p99: p99Micros } };
}
