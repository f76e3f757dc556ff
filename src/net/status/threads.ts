/**
 * Reads from Linux's /proc how much processor time this process's threads have used, and how busy the processors are.
 * Benchmarks use this to find the bottleneck. On other systems, the results are empty.
 */

import { readdirSync, readFileSync, readlinkSync, writeFileSync } from 'node:fs';
import { basename } from 'node:path';
import { systemClock } from '../../base/clock.ts';

/**
 * The names under which threads are reported:
 * - `own`: the thread that calls `processTimes`.
 * - `machine`: the thread that applies commands to the live state.
 * - `copy`: a thread that applies commands to a copy of the state, for a snapshot or a dry run.
 */
export const THREAD_NAMES = { own: 'event loop', machine: 'state machine', copy: 'state copy' } as const;

/** The total times of one thread since it started. */
interface ThreadTimes {
  readonly id: number;
  readonly name: string;
  readonly runMillis: number;
  /** The time for which the thread was ready to run, but waited for a processor. */
  readonly waitMillis: number;
}

export interface ProcessTimes {
  /** When these times were read, on the process's monotonic clock. */
  readonly nowMillis: number;
  /**
   * Totals since boot for the processors that this process may use. `busyMillis` includes `stolenMillis`, the time that
   * a hypervisor has given to other virtual machines.
   */
  readonly processors: Readonly<Record<'busyMillis' | 'stolenMillis' | 'totalMillis', number>>;
  /** The processor time of the process, including threads that have ended. Earlier versions do not report it. */
  readonly cpuMillis?: number;
  readonly residentBytes?: number;
  readonly threads: readonly ThreadTimes[];
}

/** The unit of the times in /proc/stat. */
const TICK_MILLIS = 10;

/** Returns `otherwise` if `read` throws. Reads fail if there is no /proc, or if a thread has just ended. */
function orElse<T>(otherwise: T, read: () => T): T {
  try {
    return read();
  } catch {
    return otherwise;
  }
}

const textOf = (path: string): string => orElse('', () => readFileSync(`/proc/${path}`, 'utf8'));

/** Gives the calling thread a name of at most 15 characters, for `top` and `bench`. */
export const nameThread = (name: string): void =>
  orElse(undefined, () => writeFileSync('/proc/thread-self/comm', name));

export function processorTimes(): ProcessTimes['processors'] {
  const [, allowed = ''] = /^Cpus_allowed_list:\s*(\S+)/m.exec(textOf('self/status')) ?? [];
  const ranges = allowed.split(',').map((range) => range.split('-').map(Number));
  const sums = { busyMillis: 0, stolenMillis: 0, totalMillis: 0 };
  for (const [line] of textOf('stat').matchAll(/(?<=^cpu)\d.*/gm)) {
    // Ignore the last two columns, `guest` and `guest_nice`. They are already included in `user` and `nice`.
    const [number = 0, ...ticks] = line.split(' ', 9).map(Number);
    if (!ranges.some(([first = 0, last = first]) => first <= number && number <= last)) continue;
    const [, , , idle = 0, awaitingDisk = 0, , , stolen = 0] = ticks;
    const total = ticks.reduce((sum, count) => sum + count, 0);
    sums.busyMillis += TICK_MILLIS * (total - idle - awaitingDisk);
    sums.stolenMillis += TICK_MILLIS * stolen;
    sums.totalMillis += TICK_MILLIS * total;
  }
  return sums;
}

/** Returns the resident memory of the process, or 0 while there is no descriptor with which to read it. */
export const processBytes = (): number => orElse(0, process.memoryUsage.rss);

export function processTimes(): ProcessTimes {
  const own = orElse('', () => basename(readlinkSync('/proc/thread-self')));
  const threads = orElse([], () => readdirSync('/proc/self/task')).flatMap((id) => {
    const [runNanos, waitNanos] = textOf(`self/task/${id}/schedstat`).split(' ').map(Number);
    if (runNanos === undefined || waitNanos === undefined) return [];
    const name = id === own ? THREAD_NAMES.own : textOf(`self/task/${id}/comm`).trim();
    return { id: Number(id), name, runMillis: runNanos / 1e6, waitMillis: waitNanos / 1e6 };
  });
  const residentBytes = processBytes();
  const { user, system } = process.cpuUsage();
  const cpuMillis = (user + system) / 1000;
  return { nowMillis: systemClock.now(), cpuMillis, processors: processorTimes(), residentBytes, threads };
}
