/**
 * Measures in the state machine's thread how much memory the state needs. Only a garbage collection tells: before it, most
 * of the heap may be garbage. The thread sleeps outside its event loop, where no event about collections can arrive, so a
 * profiler records them.
 *
 * The thread dies when its heap is full. Buffers lie outside the heap. They end the whole process when its memory is full.
 */
import { totalmem } from 'node:os';
import { GCProfiler, getHeapStatistics, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { resourceLimits } from 'node:worker_threads';
import type { MemoryGauge } from './memory-gauge.ts';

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

interface Reading {
  /** Bytes of the objects in the heap. */
  readonly objects: number;
  /** Bytes of the pages in which they lie. */
  readonly pages: number;
  /** Bytes outside the heap. */
  readonly outside: number;
}

export class MemoryMeter {
  readonly #gauge: MemoryGauge;
  /** Size of the heap without the part for new objects, which the state cannot use. */
  readonly #heapBytes = getHeapStatistics().heap_size_limit - (resourceLimits.maxYoungGenerationSizeMb ?? 0) * MEBIBYTE;
  readonly #processBytes = Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY);
  #profiler = startProfiler();
  #appliedBytes = 0;
  #samples = 0;
  #usedBytes = 0;
  /** The size of the pages at which `sample` collected garbage last; 0 after much of the heap was given back. */
  #collectedAt = 0;

  constructor(gauge: MemoryGauge) {
    this.#gauge = gauge;
  }

  /** Call this after each task with the size of its commands; 0 for queries, which also make garbage. */
  worked(bytes: number): void {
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
    // Buffers are freed a little later than objects.
    this.#show({
      objects: last.usedHeapSize,
      pages: last.totalHeapSize,
      outside: Math.min(last.externalMemory, outside),
    });
  }

  /** Collects all garbage now. This blocks the thread, for about half a second for each GiB of the state. */
  collect(): void {
    this.#gauge.isCollecting = true;
    collectGarbage();
    this.#gauge.isCollecting = false;
    this.#show(readNow());
  }

  /** Half of the gaps in the pages count. Small objects fit into them, but large strings may not. */
  #show({ objects, pages, outside }: Reading): void {
    if (pages < NEARLY_ALL * NEARLY_ALL * this.#heapBytes) this.#collectedAt = 0;
    const ofHeap = { share: (objects + pages) / 2 / this.#heapBytes, limitBytes: this.#heapBytes };
    const ofProcess = { share: (pages + outside) / this.#processBytes, limitBytes: this.#processBytes };
    this.#gauge.show(ofHeap.share > ofProcess.share ? ofHeap : ofProcess);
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

/**
 * Node gives the function for this only to contexts that are made while the flag is set. The flag stays set, because other
 * threads of this process may be about to make such a context too.
 */
function collectGarbage(): void {
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc') as () => void;
  collect();
}
