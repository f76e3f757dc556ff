/** Reads from Linux how much memory this process has, and at how much it is killed. */

import { readFileSync } from 'node:fs';
import { totalmem } from 'node:os';
import { join } from 'node:path';

/** The key of `setEnvironmentData` by which the thread of a worker says that an application has other threads in this process. */
export const SHARES_PROCESS = 'scriptorium:shares-process';

/** Returns the text of a file; empty if it cannot be read. */
type Read = (file: string) => string;

const CGROUPS = '/sys/fs/cgroup';
/** Above `memory.high` a process is not killed, but slowed until it is of no use. */
const VERSION_2_LIMITS = ['memory.max', 'memory.high'];

/** Bytes that the kernel cannot take back from this process. Mapped files, such as Node's binary, are not among them. */
export function residentBytes(read: Read = readText): number {
  const counts = [...read('/proc/self/status').matchAll(/^(?:RssAnon|RssShmem|VmSwap):\s*(\d+) kB/gm)];
  if (counts.length === 0) return process.memoryUsage.rss();
  return counts.reduce((sum, [, kibibytes]) => sum + 1024 * Number(kibibytes), 0);
}

/**
 * The tightest limit of the machine and of all cgroups around this process. `process.constrainedMemory` looks only at the
 * innermost one, but a pod or a slice of systemd has its limit further out.
 */
export function limitBytes(read: Read = readText): number {
  const limits = [...read('/proc/self/cgroup').matchAll(/^\d+:([^:\n]*):(.*)$/gm)].flatMap(
    ([, names = '', path = '']) => {
      if (names === '')
        return enclosing(CGROUPS, path).flatMap((group) => VERSION_2_LIMITS.map((file) => read(join(group, file))));
      if (!names.split(',').includes('memory')) return [];
      return enclosing(join(CGROUPS, 'memory'), path).flatMap((group) => [
        read(join(group, 'memory.limit_in_bytes')),
        // Version 1 also tells the limits of groups that a container cannot see.
        /^hierarchical_memory_limit (\d+)/m.exec(read(join(group, 'memory.stat')))?.[1],
      ]);
    },
  );
  return Math.min(totalmem(), ...limits.map(Number).filter((limit) => limit > 0));
}

/** The directories from `root` down to `path`. In a container, `root` may be the own group, and the others may not exist. */
function enclosing(root: string, path: string): readonly string[] {
  const names = path.split('/').filter((name) => name !== '' && name !== '..');
  return [root, ...names.map((_, depth) => join(root, ...names.slice(0, depth + 1)))];
}

function readText(file: string): string {
  try {
    return readFileSync(file, 'latin1');
  } catch {
    return '';
  }
}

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
 * Works out how much memory the process needs at its peak: what it has now, and the state once more, because a snapshot or a
 * deploy makes a second copy. The state is what its thread holds, plus what no JavaScript accounts for, such as a database
 * in a native library.
 */
export class ProcessNeed {
  /** Native memory before there was any state. */
  readonly #baseBytes: number;
  /** These two do not grow while a copy exists, whose memory cannot be told from the rest. They shrink if they held garbage. */
  #otherBytes: number;
  #nativeBytes = 0;
  /** False if what no JavaScript accounts for cannot be the state's. */
  hasNativeState = true;

  constructor({ residentBytes, threadBytes, hostBytes }: ProcessReading) {
    this.#otherBytes = residentBytes - threadBytes;
    this.#baseBytes = this.#otherBytes - hostBytes;
  }

  /** `isCopied`: whether second copies are ever made of this state. */
  bytesAt({ residentBytes, threadBytes, hostBytes, hasCopy }: ProcessReading, isCopied: boolean): number {
    const otherBytes = residentBytes - threadBytes;
    const nativeBytes = this.hasNativeState ? Math.max(0, otherBytes - hostBytes - this.#baseBytes) : 0;
    this.#otherBytes = hasCopy ? Math.min(this.#otherBytes, otherBytes) : otherBytes;
    this.#nativeBytes = hasCopy ? Math.min(this.#nativeBytes, nativeBytes) : nativeBytes;
    if (!isCopied) return residentBytes;
    return Math.max(residentBytes, this.#otherBytes + threadBytes + (threadBytes + this.#nativeBytes));
  }
}
