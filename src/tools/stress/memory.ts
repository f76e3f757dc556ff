/** How much memory the processes of a run have, so that a leak shows. */
import { readFileSync } from 'node:fs';

export interface ServerPids {
  readonly workers: readonly number[];
  readonly scribes: readonly number[];
}

/** Resident memory. Of workers and of scribes the largest counts; null if they run elsewhere. */
export interface MemorySample {
  /** Since the run began. */
  readonly seconds: number;
  /** Of this process: the clients and the judge. */
  readonly ownBytes: number;
  readonly workerBytes: number | null;
  readonly scribeBytes: number | null;
}

/** 0 for a process that has ended. */
function residentBytes(pid: number): number {
  try {
    return 1024 * Number(/^VmRSS:\s*(\d+) kB$/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1] ?? 0);
  } catch {
    return 0;
  }
}

const largestOf = (pids: readonly number[]): number | null =>
  pids.length === 0 ? null : Math.max(...pids.map(residentBytes));

export const sampleMemory = (seconds: number, { workers, scribes }: ServerPids): MemorySample => ({
  seconds,
  ownBytes: process.memoryUsage.rss(),
  workerBytes: largestOf(workers),
  scribeBytes: largestOf(scribes),
});
