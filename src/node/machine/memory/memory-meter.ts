/**
 * Measures how much memory the state needs, so that the worker can react before memory runs out. This code runs in the
 * state machine's thread, and publishes its result in a `MemoryGauge`.
 *
 * There are two limits. The thread dies when its heap is full, and the whole process dies when its container is full.
 * The meter computes the share of each limit that is in use, from 0 to 1, and publishes the higher share. The worker's
 * memory counts as full when that share reaches FULL_SHARE.
 *
 * A snapshot or a deploy makes a temporary second copy of the state, in another thread with its own meter. The share of
 * the process's limit includes room for that copy (see `ProcessNeed`).
 *
 * The size of the heap is meaningful only right after a garbage collection. The state machine's thread does not run its
 * event loop, so it gets no events about collections. Instead, the meter polls the GC profile (V8's `GCProfiler`).
 */

import { GCProfiler, getHeapSpaceStatistics, getHeapStatistics } from 'node:v8';
import { getEnvironmentData } from 'node:worker_threads';
import { systemClock } from '../../../base/clock.ts';
import { isShortage } from '../../../base/shortage.ts';
import { FULL_SHARE } from '../../../core/limits.ts';
import type { MemoryUse } from '../../../core/types.ts';
import type { Program } from '../code.ts';
import { collectGarbage } from './collect-garbage.ts';
import { oldGenerationBytes } from './heap-limit.ts';
import type { MemoryGauge } from './memory-gauge.ts';
import { limitBytes, ProcessNeed, type ProcessReading, residentBytes, SHARES_PROCESS } from './process-memory.ts';

const MEBIBYTE = 1024 * 1024;
/** V8's name for the pages of the young generation. */
const YOUNG_SPACE = 'new_space';
/**
 * Each task of the thread counts as at least this many bytes towards the next sample of the heap's size. Even a task
 * with small commands allocates memory.
 */
const MIN_TASK_BYTES = 4096;
/** The heap's size is sampled only once per this many bytes of tasks, because each sample costs a microsecond. */
const SAMPLE_BYTES = 64 * 1024;
/**
 * The smallest change in memory use that the meter reacts to, as a fraction of a limit. Reacting is costly: just to
 * read the GC profile takes 50 microseconds.
 */
const STEP = 1 / 64;
/** After this many samples, the GC profile is read and restarted in any case, because it grows with each collection. */
const MAX_SAMPLES = 256;
/**
 * When the heap is fuller than this fraction, the meter forces a garbage collection to get a current measurement. The
 * thread might otherwise die before V8 collects again.
 */
const NEARLY_ALL = 7 / 8;
/**
 * The meter normally forces a garbage collection when the process reaches FULL_SHARE of its limit. While a second copy
 * of the state exists, it does so already at this lower share. Two threads then produce garbage, and each can collect
 * only its own.
 */
const TIGHT_SHARE = FULL_SHARE - 6 * STEP;
/** A second copy of the state is abandoned when the process reaches this share of its limit, to save the worker. */
const ABANDON_COPY_SHARE = 9 / 10;

/**
 * Which state the meter measures:
 * - `copied`: a live state that gets copied to verify each snapshot. The meter includes room for the copy.
 * - `single`: a live state that has no snapshots, and so needs no such room.
 * - `copy`: a temporary copy of the state.
 */
export type StateKind = 'copied' | 'single' | 'copy';

interface Reading {
  /** Bytes of the objects in the heap. */
  readonly objects: number;
  /** Bytes of the heap's pages, including the gaps between objects. */
  readonly pages: number;
  /** Bytes outside the heap, such as the contents of Buffers. */
  readonly outside: number;
}

const SYSTEM = { residentBytes, limitBytes, collectGarbage, now: () => systemClock.now() };

export class MemoryMeter {
  readonly #gauge: MemoryGauge;
  readonly #system: typeof SYSTEM;
  /** The heap's limit in bytes without the young generation, which the state cannot use. */
  readonly #heapBytes = oldGenerationBytes();
  readonly #need: ProcessNeed;
  kind: StateKind = 'single';
  #heapUse: MemoryUse = { share: 0, limitBytes: this.#heapBytes };
  #processUse: MemoryUse;
  #polledAt = 0;
  /**
   * `share` is the lowest share of the process's limit that was in use since the last forced collection. Growth is
   * measured from there. `hasCopy` says whether a second copy of the state existed at that collection.
   */
  #lowest = { share: 0, hasCopy: false };
  #profiler = startProfiler();
  #appliedBytes = 0;
  #samples = 0;
  #usedBytes = 0;
  /** The bytes of heap pages when `sample` last forced a collection. Reset to 0 once the heap has shrunk a lot. */
  #collectedAt = 0;

  /** Create the meter before the state machine, so that all the machine's native memory counts as state. */
  constructor(gauge: MemoryGauge, system = SYSTEM) {
    this.#system = system;
    this.#processUse = { share: 0, limitBytes: system.limitBytes() };
    this.#gauge = gauge;
    this.#need = new ProcessNeed(this.#readProcess());
  }

  /**
   * Tells the meter which code the state machine runs. That decides whether native memory (memory that belongs to no
   * JavaScript heap) counts as state:
   * - If the worker has a process to itself, native memory always counts.
   * - In an embedded node, native memory may be the application's. It counts only if the state machine imports a native
   *   package or `node:sqlite`.
   */
  runs(program: Program): void {
    const isNative = 'text' in program && (program.packages.length > 0 || program.text.includes('node:sqlite'));
    this.#need.hasNativeState = isNative || getEnvironmentData(SHARES_PROCESS) !== true;
  }

  /**
   * Measures memory if a measurement is due. Call this after each task with the size of its commands, or with 0 for
   * queries, which also produce garbage. Throws if this state is a second copy and the process has no room for it.
   */
  worked(bytes: number): void {
    // Measure the process at time intervals, not by bytes, because a small command can allocate much native memory.
    if (this.#system.now() - this.#polledAt >= this.#gauge.pollMillis) this.#watchProcess();
    this.#appliedBytes += Math.max(bytes, MIN_TASK_BYTES);
    if (this.#appliedBytes < SAMPLE_BYTES) return;
    this.#appliedBytes = 0;
    this.sample();
  }

  /** Updates the heap's share from the latest full collection. Forces a collection if the heap is nearly full. */
  sample(): void {
    const { objects, pages, outside } = readNow();
    const dueBytes = Math.max(NEARLY_ALL * this.#heapBytes, this.#collectedAt + 2 * STEP * this.#heapBytes);
    // Reading the spaces is slower than reading the totals, so the totals are compared first.
    const occupied = pages > dueBytes ? pages - youngRoomNow() : 0;
    if (occupied > dueBytes) {
      this.#collectedAt = occupied;
      this.collect();
      return;
    }
    const usedBytes = objects + outside;
    if (++this.#samples < MAX_SAMPLES && Math.abs(usedBytes - this.#usedBytes) < STEP * this.#heapBytes) return;
    this.#samples = 0;
    this.#usedBytes = usedBytes;
    const { statistics } = this.#profiler.stop();
    this.#profiler = startProfiler();
    const last = statistics.findLast(({ gcType }) => gcType === 'MarkSweepCompact')?.afterGC;
    if (last === undefined) return;
    const { usedHeapSize, totalHeapSize } = last.heapStatistics;
    const young = last.heapSpaceStatistics.find(({ spaceName }) => spaceName === YOUNG_SPACE);
    const youngRoom = young === undefined ? 0 : young.spaceSize - young.spaceUsedSize;
    this.#noteHeap(usedHeapSize, totalHeapSize - youngRoom);
    this.#show();
  }

  /** Collects all garbage now, and measures memory again. Blocks the thread for about 0.5 s per GiB of state. */
  collect(): void {
    this.#gauge.isCollecting = true;
    this.#system.collectGarbage();
    this.#gauge.isCollecting = false;
    const { objects, pages } = readNow();
    this.#noteHeap(objects, pages - youngRoomNow());
    this.#noteProcess(this.#system.limitBytes); // the limit of a container can be changed while it runs
    this.#lowest = { share: this.#processUse.share, hasCopy: this.#gauge.hostUse.hasCopy };
    this.#show();
  }

  /**
   * Measures the process's memory. If the process looks full, forces a garbage collection and measures again.
   * Collections are slow, so the share must first have grown by more than two STEPs.
   *
   * Throws if this state is a temporary copy and the process is still at ABANDON_COPY_SHARE after a collection.
   */
  #watchProcess(): void {
    this.#noteProcess(() => this.#processUse.limitBytes);
    const { share } = this.#processUse;
    const lowest = this.#lowest;
    lowest.share = lowest.hasCopy && !this.#gauge.hostUse.hasCopy ? 0 : Math.min(lowest.share, share);
    const mustAbandonCopy = (): boolean => this.kind === 'copy' && this.#processUse.share >= ABANDON_COPY_SHARE;
    if (
      mustAbandonCopy() ||
      (share >= (this.#gauge.hostUse.hasCopy ? TIGHT_SHARE : FULL_SHARE) && share > lowest.share + 2 * STEP)
    )
      this.collect();
    else this.#show();
    if (!mustAbandonCopy()) return;
    const limit = `${Math.round(this.#processUse.limitBytes / MEBIBYTE)} MiB`;
    throw new Error(`the worker's memory limit of ${limit} leaves no room for a second copy of the state; raise it`);
  }

  /** Measures the process. While the kernel's files cannot be opened, the previous measurement stays in force. */
  #noteProcess(readLimit: () => number): void {
    this.#polledAt = this.#system.now();
    try {
      const limit = readLimit();
      const neededBytes = this.#need.bytesAt(this.#readProcess(), this.kind === 'copied');
      this.#processUse = { share: neededBytes / limit, limitBytes: limit };
      this.#gauge.headroomBytes = FULL_SHARE * limit - neededBytes;
    } catch (error) {
      if (!isShortage(error)) throw error;
    }
  }

  #readProcess(): ProcessReading {
    const { pages, outside } = readNow();
    return { residentBytes: this.#system.residentBytes(), threadBytes: pages + outside, ...this.#gauge.hostUse };
  }

  /**
   * Computes the used share of the heap. Half of the gaps between objects count as used, because only small objects fit
   * into the gaps. `pages` must not include the free room of the young generation.
   */
  #noteHeap(objects: number, pages: number): void {
    if (pages < NEARLY_ALL * NEARLY_ALL * this.#heapBytes) this.#collectedAt = 0;
    this.#heapUse = { share: (objects + pages) / 2 / this.#heapBytes, limitBytes: this.#heapBytes };
  }

  #show(): void {
    this.#gauge.show(this.#heapUse.share > this.#processUse.share ? this.#heapUse : this.#processUse);
  }
}

function readNow(): Reading {
  const { used_heap_size: objects, total_heap_size: pages, external_memory: outside } = getHeapStatistics();
  return { objects, pages, outside };
}

/**
 * Returns the bytes of the young generation's pages that hold no object. They do not count against the limit of the old
 * generation, and with `--max-semi-space-size` they can exceed that limit. Young objects count, because they may stay.
 */
function youngRoomNow(): number {
  const young = getHeapSpaceStatistics().find(({ space_name }) => space_name === YOUNG_SPACE);
  return young === undefined ? 0 : young.space_size - young.space_used_size;
}

function startProfiler(): GCProfiler {
  const profiler = new GCProfiler();
  profiler.start();
  return profiler;
}
