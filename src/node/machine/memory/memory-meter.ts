/**
 * Measures in the state machine's thread how much memory the state needs. Only a garbage collection tells: before it, most
 * of the heap may be garbage. The thread sleeps outside its event loop, where no event about collections can arrive, so a
 * profiler records them.
 *
 * The thread dies when its heap is full, and the whole process when its container is. The nearer of the two is shown.
 */
import { GCProfiler, getHeapStatistics } from 'node:v8';
import { getEnvironmentData, resourceLimits } from 'node:worker_threads';
import { systemClock } from '../../../base/clock.ts';
import { FULL_SHARE } from '../../../core/limits.ts';
import type { MemoryUse } from '../../../core/types.ts';
import type { Program } from '../code.ts';
import { collectGarbage } from './collect-garbage.ts';
import type { MemoryGauge } from './memory-gauge.ts';
import { limitBytes, ProcessNeed, type ProcessReading, residentBytes, SHARES_PROCESS } from './process-memory.ts';

const MEBIBYTE = 1024 * 1024;
/** Even a small task counts as this many bytes of commands. */
const MIN_TASK_BYTES = 4096;
/** Asking for the size of the heap takes a microsecond, so it is done only after so many bytes of commands. */
const SAMPLE_BYTES = 64 * 1024;
/** Reading the profile takes 50 microseconds, so it is done only when the memory in use has changed by this part. */
const STEP = 1 / 64;
/** After so many looks it is read anyway, because it grows with each collection. */
const MAX_SAMPLES = 256;
/** When the pages of the heap take this part of it for the first time, the thread may die before the next collection. */
const NEARLY_ALL = 7 / 8;
/** With two copies, each thread collects from here on: neither can collect for the other when the process seems full. */
const TIGHT_SHARE = FULL_SHARE - 6 * STEP;
/** A second copy of the state gives up when the process has this part of its limit. The worker then lives on. */
const LAST_SHARE = 9 / 10;

/** `copied`: a state of which snapshots make a second copy. `single`: one without snapshots. `copy`: such a second copy. */
export type StateKind = 'copied' | 'single' | 'copy';

interface Reading {
  /** Bytes of the objects in the heap. */
  readonly objects: number;
  /** Bytes of the pages in which they lie. */
  readonly pages: number;
  /** Bytes outside the heap. */
  readonly outside: number;
}

const SYSTEM = { residentBytes, limitBytes, collectGarbage, now: () => systemClock.now() };

export class MemoryMeter {
  readonly #gauge: MemoryGauge;
  readonly #system: typeof SYSTEM;
  /** Size of the heap without the part for new objects, which the state cannot use. */
  readonly #heapBytes = getHeapStatistics().heap_size_limit - (resourceLimits.maxYoungGenerationSizeMb ?? 0) * MEBIBYTE;
  readonly #need: ProcessNeed;
  kind: StateKind = 'single';
  #ofHeap: MemoryUse = { share: 0, limitBytes: this.#heapBytes };
  #ofProcess: MemoryUse;
  #polledAt = 0;
  /** The lowest share of the process since garbage was collected last, and whether there was a copy then. */
  #lowest = { share: 0, hasCopy: false };
  #profiler = startProfiler();
  #appliedBytes = 0;
  #samples = 0;
  #usedBytes = 0;
  /** The size of the pages at which `sample` collected garbage last; 0 after much of the heap was given back. */
  #collectedAt = 0;

  /** Make this before the state machine, so that all of its native memory counts as state. */
  constructor(gauge: MemoryGauge, system = SYSTEM) {
    this.#system = system;
    this.#ofProcess = { share: 0, limitBytes: system.limitBytes() };
    this.#gauge = gauge;
    this.#need = new ProcessNeed(this.#readProcess());
  }

  /** The memory of an application's threads cannot be told from native state, so it counts twice only for code that can have any. */
  runs(program: Program): void {
    const isNative = 'text' in program && (program.packages.length > 0 || program.text.includes('node:sqlite'));
    this.#need.hasNativeState = isNative || getEnvironmentData(SHARES_PROCESS) !== true;
  }

  /**
   * Call this after each task with the size of its commands; 0 for queries, which also make garbage. Throws in a second copy
   * for which the process has no room.
   */
  worked(bytes: number): void {
    // By time and not by bytes, because a small command can take much native memory.
    if (this.#system.now() - this.#polledAt >= this.#gauge.pollMillis) this.#watchProcess();
    this.#appliedBytes += Math.max(bytes, MIN_TASK_BYTES);
    if (this.#appliedBytes < SAMPLE_BYTES) return;
    this.#appliedBytes = 0;
    this.sample();
  }

  sample(): void {
    const { objects, pages, outside } = readNow();
    const isMuchMore = pages > this.#collectedAt + 2 * STEP * this.#heapBytes;
    if (pages > NEARLY_ALL * this.#heapBytes && isMuchMore) {
      this.#collectedAt = pages;
      this.collect();
      return;
    }
    const usedBytes = objects + outside;
    if (++this.#samples < MAX_SAMPLES && Math.abs(usedBytes - this.#usedBytes) < STEP * this.#heapBytes) return;
    this.#samples = 0;
    this.#usedBytes = usedBytes;
    const { statistics } = this.#profiler.stop();
    this.#profiler = startProfiler();
    const last = statistics.findLast(({ gcType }) => gcType === 'MarkSweepCompact')?.afterGC.heapStatistics;
    if (last === undefined) return;
    this.#noteHeap({ objects: last.usedHeapSize, pages: last.totalHeapSize });
    this.#show();
  }

  /** Collects all garbage now. This blocks the thread, for about half a second for each GiB of the state. */
  collect(): void {
    this.#gauge.isCollecting = true;
    this.#system.collectGarbage();
    this.#gauge.isCollecting = false;
    this.#noteHeap(readNow());
    this.#noteProcess(this.#system.limitBytes()); // the limit of a container can be changed while it runs
    this.#lowest = { share: this.#ofProcess.share, hasCopy: this.#gauge.told.hasCopy };
    this.#show();
  }

  /** The memory of the process includes garbage, so that is collected before the process counts as full. */
  #watchProcess(): void {
    this.#noteProcess(this.#ofProcess.limitBytes);
    const { share } = this.#ofProcess;
    const lowest = this.#lowest;
    lowest.share = lowest.hasCopy && !this.#gauge.told.hasCopy ? 0 : Math.min(lowest.share, share);
    const isLast = (): boolean => this.kind === 'copy' && this.#ofProcess.share >= LAST_SHARE;
    if (isLast() || (share >= (this.#gauge.told.hasCopy ? TIGHT_SHARE : FULL_SHARE) && share > lowest.share + 2 * STEP))
      this.collect();
    else this.#show();
    if (!isLast()) return;
    const limit = `${Math.round(this.#ofProcess.limitBytes / MEBIBYTE)} MiB`;
    throw new Error(`the worker's ${limit} have no room for a second copy of the state; give it more memory`);
  }

  #noteProcess(limit: number): void {
    this.#polledAt = this.#system.now();
    const neededBytes = this.#need.bytesAt(this.#readProcess(), this.kind === 'copied');
    this.#ofProcess = { share: neededBytes / limit, limitBytes: limit };
    this.#gauge.headroomBytes = FULL_SHARE * limit - neededBytes;
  }

  #readProcess(): ProcessReading {
    const { pages, outside } = readNow();
    return { residentBytes: this.#system.residentBytes(), threadBytes: pages + outside, ...this.#gauge.told };
  }

  /** Half of the gaps in the pages count. Small objects fit into them, but large strings may not. */
  #noteHeap({ objects, pages }: Pick<Reading, 'objects' | 'pages'>): void {
    if (pages < NEARLY_ALL * NEARLY_ALL * this.#heapBytes) this.#collectedAt = 0;
    this.#ofHeap = { share: (objects + pages) / 2 / this.#heapBytes, limitBytes: this.#heapBytes };
  }

  #show(): void {
    this.#gauge.show(this.#ofHeap.share > this.#ofProcess.share ? this.#ofHeap : this.#ofProcess);
  }
}

function readNow(): Reading {
  const { used_heap_size: objects, total_heap_size: pages, external_memory: outside } = getHeapStatistics();
  return { objects, pages, outside };
}

function startProfiler(): GCProfiler {
  const profiler = new GCProfiler();
  profiler.start();
  return profiler;
}
