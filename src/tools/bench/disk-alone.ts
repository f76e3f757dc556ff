/** Measures how fast the disk is on its own, in the same minute as the load that is compared with it. */
import { rm } from 'node:fs/promises';
import { type DiskProbe, probeDisk } from '../../storage/disk-probe.ts';
import { makeScratchDirectory } from '../../storage/scratch-directory.ts';
import type { Latencies } from '../load/latencies.ts';
import { measureDisk } from './fio.ts';

/** One durable write of 4 KiB at a time: what a program gets that writes to the disk without group commit. */
export interface DiskAlone {
  readonly measuredWith: 'fio' | 'probe-disk';
  readonly writesPerSecond: number;
  /** `probe-disk` measures only `p50` and `p99`. */
  readonly latencyMicros: Pick<Latencies, 'p50' | 'p99'> & Partial<Latencies>;
}

const PROBE_WRITES = 200;

/** Measures the disk of directory `parent` for `seconds` seconds with fio, or shorter with `probe-disk` if fio is missing. */
export async function measureDiskAlone(parent: string, seconds: number): Promise<DiskAlone | null> {
  const directory = await makeScratchDirectory(parent, 'disk-alone');
  try {
    const measured = await measureDisk(directory, seconds);
    return measured === null ? aloneIn(await probeDisk(directory, PROBE_WRITES)) : { measuredWith: 'fio', ...measured };
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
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
