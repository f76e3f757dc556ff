/**
 * Reads from Linux how much memory this process uses and what its limit is, and estimates how much it needs at its
 * peak. memory-meter.ts uses this to notice that a worker is about to run out of memory.
 */

import { readFileSync } from 'node:fs';
import { totalmem } from 'node:os';
import { join } from 'node:path';
import { isShortage } from '../../../base/shortage.ts';

/**
 * A key for `setEnvironmentData`, which an embedded node sets to true. It says that the process also runs an
 * application. Memory outside the JavaScript heaps may then belong to that application rather than to the state.
 */
export const SHARES_PROCESS = 'scriptorium:shares-process';

/** The share of a process's memory that the default quotas of named machines leave to the state of shard 0. */
export const FIRST_MACHINE_SHARE = 1 / 4;

/** Returns the text of a file; empty if it is missing or forbidden. Throws if there is no descriptor for it. */
type Read = (file: string) => string;

const CGROUPS = '/sys/fs/cgroup';
/** The files with limits in cgroup v2. `memory.high` counts too: above it, a process is throttled too much to work. */
const VERSION_2_LIMITS = ['memory.max', 'memory.high'];

/** Returns the bytes of this process that the kernel cannot reclaim. Mapped files, like Node's binary, do not count. */
export function residentBytes(read: Read = readText): number {
  const counts = [...read('/proc/self/status').matchAll(/^(?:RssAnon|RssShmem|VmSwap):\s*(\d+) kB/gm)];
  if (counts.length === 0) return process.memoryUsage.rss();
  return counts.reduce((sum, [, kibibytes]) => sum + 1024 * Number(kibibytes), 0);
}

/**
 * Returns the lowest memory limit among the physical memory and all cgroups that contain this process.
 * `process.constrainedMemory` is not enough: it reads only the innermost cgroup, but a pod or a systemd slice sets its
 * limit on an outer cgroup.
 */
export function limitBytes(read: Read = readText): number {
  const limits = [...read('/proc/self/cgroup').matchAll(/^\d+:([^:\n]*):(.*)$/gm)].flatMap(
    ([, names = '', path = '']) => {
      if (names === '')
        return enclosing(CGROUPS, path).flatMap((group) => VERSION_2_LIMITS.map((file) => read(join(group, file))));
      if (!names.split(',').includes('memory')) return [];
      return enclosing(join(CGROUPS, 'memory'), path).flatMap((group) => [
        read(join(group, 'memory.limit_in_bytes')),
        // In cgroup v1, this value also covers the limits of outer groups that a container cannot see.
        /^hierarchical_memory_limit (\d+)/m.exec(read(join(group, 'memory.stat')))?.[1],
      ]);
    },
  );
  return Math.min(totalmem(), ...limits.map(Number).filter((limit) => limit > 0));
}

/** Lists the cgroup directories from `root` down to `path`. In a container, those below `root` may be absent. */
function enclosing(root: string, path: string): readonly string[] {
  const names = path.split('/').filter((name) => name !== '' && name !== '..');
  return [root, ...names.map((_, depth) => join(root, ...names.slice(0, depth + 1)))];
}

function readText(file: string): string {
  try {
    return readFileSync(file, 'latin1');
  } catch (error) {
    if (isShortage(error)) throw error;
    return '';
  }
}

/** One measurement of the process, in bytes. */
export interface ProcessReading {
  readonly residentBytes: number;
  /** Heap and buffers of the state machine's thread. */
  readonly threadBytes: number;
  /** Heap and buffers of the thread that runs the worker. */
  readonly hostBytes: number;
  /** True while a second copy of the state exists. */
  readonly hasCopy: boolean;
}

/**
 * Estimates how much memory the process needs at its peak. That is its current memory plus the size of the state,
 * if each snapshot makes a second copy of the state. The size of the state is the sum of:
 * - the heap and buffers of the state machine's thread;
 * - the state's native memory, which lies outside all JavaScript heaps, such as a database in a native library.
 */
export class ProcessNeed {
  /** The process's native memory before there was any state. Only the growth beyond it is attributed to the state. */
  readonly #baseBytes: number;
  /** Memory outside the state machine's thread. */
  #otherBytes: number;
  /** The native memory that is attributed to the state. */
  #nativeBytes = 0;
  /** False if native memory is known not to belong to the state. */
  hasNativeState = true;

  constructor({ residentBytes, threadBytes, hostBytes }: ProcessReading) {
    this.#otherBytes = residentBytes - threadBytes;
    this.#baseBytes = this.#otherBytes - hostBytes;
  }

  /** The native memory that is attributed to the state, as of the last reading. */
  get nativeBytes(): number {
    return this.#nativeBytes;
  }

  /** The memory that belongs neither to the state nor to its thread, as of the last reading. */
  get unrelatedBytes(): number {
    return this.#otherBytes - this.#nativeBytes;
  }

  /**
   * Returns the peak need in bytes, given a new reading. `isCopied` is false if snapshots make no second copy of this
   * state. The need is then just the current memory.
   */
  bytesAt({ residentBytes, threadBytes, hostBytes, hasCopy }: ProcessReading, isCopied: boolean): number {
    const otherBytes = residentBytes - threadBytes;
    const nativeBytes = this.hasNativeState ? Math.max(0, otherBytes - hostBytes - this.#baseBytes) : 0;
    // While a second copy of the state exists, the reading includes it. The estimate below adds the size of a copy too,
    // so the copy would count twice. To avoid that, these two fields may only shrink while the copy exists.
    this.#otherBytes = hasCopy ? Math.min(this.#otherBytes, otherBytes) : otherBytes;
    this.#nativeBytes = hasCopy ? Math.min(this.#nativeBytes, nativeBytes) : nativeBytes;
    if (!isCopied) return residentBytes;
    return Math.max(residentBytes, this.#otherBytes + threadBytes + (threadBytes + this.#nativeBytes));
  }
}
