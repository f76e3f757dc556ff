/**
 * Measures how much memory the state needs, so that the worker can react before memory runs out. This code runs in the
 * state machine's thread, and publishes its result in a `MemoryGauge`.
 *
 * There are two limits. The thread dies when its heap is full, and the whole process dies when its container is full.
 * The meter computes the share of each limit that is in use, from 0 to 1, and publishes the higher share. The worker's
 * memory counts as full when that share reaches FULL_SHARE.
 *
 * A deploy makes a temporary second copy of the state, in another thread with its own meter. So does each snapshot of a
 * state that cannot be frozen. For such a state, the share of the process's limit includes room for the copy (see
 * `ProcessNeed`). No room is kept for a deploy. Instead the meter publishes up to which size of the state a deploy fits.
 *
 * A shard of a named machine has a third limit, its quota, so that its growth stops before it fills the process for the
 * other shards. For such a shard, the process counts as full only when it is about to die. The same holds for shard 0
 * beside such shards, while its state is within FIRST_MACHINE_SHARE. Shard 0 has no quota, so it may grow beyond that
 * share, but it is then refused first.
 *
 * The size of the heap is meaningful only right after a garbage collection. The state machine's thread does not run its
 * event loop, so it gets no events about collections. Instead, the meter polls the GC profile (V8's `GCProfiler`).
 *
 * V8 does most of a collection while the state machine runs, and keeps the objects that die meanwhile. On a busy host, they
 * can add half of the state's size. So the meter forces a collection of its own before it reports that the heap is full.
 */

import { GCProfiler, type GCProfilerResult, getHeapSpaceStatistics, getHeapStatistics } from 'node:v8';
import { getEnvironmentData } from 'node:worker_threads';
import type { BoundUse } from '../../../base/alarms/bounds.ts';
import { systemClock } from '../../../base/clock.ts';
import { isShortage } from '../../../base/shortage.ts';
import { FULL_SHARE } from '../../../core/limits.ts';
import type { MemoryUse } from '../../../core/types.ts';
import type { Program } from '../code.ts';
import { collectGarbage } from './collect-garbage.ts';
import { oldGenerationBytes } from './heap-limit.ts';
import type { MemoryGauge } from './memory-gauge.ts';
import {
  FIRST_MACHINE_SHARE,
  limitBytes,
  ProcessNeed,
  type ProcessReading,
  residentBytes,
  SHARES_PROCESS,
} from './process-memory.ts';

const MEBIBYTE = 1024 * 1024;
/** V8's name for the pages of the young generation. */
const YOUNG_SPACE = 'new_space';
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
 * How many times the state is in the process during the dry run of a deploy. Besides the live state, the dry run has a
 * copy under the old code and a copy under the new code. A migration adds its input and its result. Built-in state
 * machines have no such migrations. All but the live state lie in the heap of one thread.
 */
const STATES_IN_DEPLOY = { ofUser: 5, builtIn: 3 };

/**
 * Which state the meter measures:
 * - `copied`: a live state that gets copied to verify each snapshot. The meter includes room for the copy.
 * - `single`: a live state that has no snapshots, or is frozen for them, and so needs no such room.
 * - `copy`: a temporary copy of the state.
 */
type StateKind = 'copied' | 'single' | 'copy';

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
  readonly heapBytes = oldGenerationBytes();
  readonly #need: ProcessNeed;
  kind: StateKind = 'single';
  /** The quota for this thread's heap and buffers; null if there is none. */
  quotaBytes: number | null = null;
  /** What this thread used before it had a state machine. The quota does not count these bytes. */
  readonly #baseBytes = bytesIn(readNow());
  /** The bytes that count against the quota, as of the last full collection. */
  #ownBytes = 0;
  /** Returns `BuiltInStateMachine.deferredHeapBytes`. Those bytes count towards both limits. */
  measureDeferredBytes = (): number => 0;
  /** The deferred bytes, measured together with the heap, into which they move over time. */
  #deferredBytes = 0;
  #heapUse: MemoryUse = { share: 0, limitBytes: this.heapBytes };
  #processUse: MemoryUse;
  #polledAt = 0;
  /** A value of STATES_IN_DEPLOY; null if the code is never replaced by a deploy. */
  #statesInDeploy: number | null = null;
  /** The bytes of the buffers in this thread, as of the last measurement of the process. */
  #bufferBytes = 0;
  /**
   * `share` is the lowest share of the process's limit that was in use since the last forced collection. Growth is
   * measured from there. `hasCopy` says whether a second copy of the state existed at that collection.
   */
  #lowest = { share: 0, hasCopy: false };
  #profiler = startProfiler();
  #samples = 0;
  #usedBytes = 0;
  /** The bytes of heap pages when `#sample` last forced a collection. Reset to 0 once the heap has shrunk a lot. */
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
    if ('text' in program) this.#statesInDeploy = STATES_IN_DEPLOY.ofUser;
    else this.#statesInDeploy = program.version === undefined ? null : STATES_IN_DEPLOY.builtIn;
  }

  /**
   * Measures memory. Call this after each task, because even a small command or a query can allocate much.
   * Throws if this state is a second copy and the process has no room for it.
   */
  worked(): void {
    // A sample of the heap costs a microsecond. Measuring the process costs far more, so that happens at intervals.
    if (this.#system.now() - this.#polledAt >= this.#gauge.pollMillis) this.#watchProcess();
    this.#sample();
  }

  /** Measures memory after the state has been restored. */
  restored(): void {
    this.#deferredBytes = this.measureDeferredBytes();
    this.#sample();
    this.#watchProcess();
  }

  /** Ends the GC profile, which would otherwise grow for as long as the thread lives. */
  close(): void {
    this.#profiler.stop();
  }

  /** Updates the heap's share from the latest full collection. Forces a collection if the heap may have become full. */
  #sample(): void {
    const { objects, pages, outside } = readNow();
    const dueBytes = Math.max(NEARLY_ALL * this.heapBytes, this.#collectedAt + 2 * STEP * this.heapBytes);
    // Reading the spaces is slower than reading the totals, so the totals are compared first.
    const occupied = pages > dueBytes ? pages - youngRoomNow() : 0;
    if (occupied > dueBytes) {
      this.#collectedAt = occupied;
      this.collect();
      return;
    }
    const usedBytes = objects + outside;
    if (this.#mayExceedQuota(usedBytes)) {
      this.collect();
      return;
    }
    const stepBytes = STEP * Math.min(this.heapBytes, this.quotaBytes ?? this.heapBytes);
    if (++this.#samples < MAX_SAMPLES && Math.abs(usedBytes - this.#usedBytes) < stepBytes) return;
    this.#samples = 0;
    this.#usedBytes = usedBytes;
    const last = this.#restartProfiler().findLast(({ gcType }) => gcType === 'MarkSweepCompact')?.afterGC;
    if (last === undefined) return;
    const { usedHeapSize, totalHeapSize } = last.heapStatistics;
    const young = last.heapSpaceStatistics.find(({ spaceName }) => spaceName === YOUNG_SPACE);
    const youngRoom = young === undefined ? 0 : young.spaceSize - young.spaceUsedSize;
    const wasFull = this.#heapShare >= FULL_SHARE;
    this.#noteHeap(usedHeapSize, totalHeapSize - youngRoom);
    if (!wasFull && this.#heapShare >= FULL_SHARE) {
      this.collect();
      return;
    }
    // Buffers are freed some time after a collection, so only a forced collection may find the quota full.
    const ownBytes = usedHeapSize + outside + this.#deferredBytes - this.#baseBytes;
    if (ownBytes < Math.max(this.#ownBytes, FULL_SHARE * (this.quotaBytes ?? 0))) this.#ownBytes = ownBytes;
    this.#show();
  }

  /** Returns the collections since the last call. */
  #restartProfiler(): GCProfilerResult['statistics'] {
    const { statistics } = this.#profiler.stop();
    this.#profiler = startProfiler();
    return statistics;
  }

  /**
   * Whether the state may have filled its quota since the last collection. Young objects are left out, and the state must
   * have grown by some STEPs, because garbage would otherwise force one collection after another near the limit.
   */
  #mayExceedQuota(usedBytes: number): boolean {
    if (this.quotaBytes === null) return false;
    const dueBytes = Math.max(FULL_SHARE * this.quotaBytes, this.#ownBytes + 4 * STEP * this.quotaBytes);
    const bytes = usedBytes + this.#deferredBytes - this.#baseBytes;
    return bytes > dueBytes && bytes - (youngSpace()?.space_used_size ?? 0) > dueBytes;
  }

  /** Collects all garbage now, and measures memory again. Blocks the thread for about 0.5 s per GiB of state. */
  collect(): void {
    this.#gauge.isCollecting = true;
    this.#system.collectGarbage();
    this.#gauge.isCollecting = false;
    // The profile has this collection too. Its sizes differ a little from those below, and must not force another one.
    this.#restartProfiler();
    const { objects, pages, outside } = readNow();
    this.#noteHeap(objects, pages - youngRoomNow());
    this.#ownBytes = objects + outside + this.#deferredBytes - this.#baseBytes;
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
      const { isBesideShards } = this.#gauge;
      // The native memory of a process with several shards includes their heaps, and cannot be attributed to one shard.
      if (isBesideShards || this.quotaBytes !== null) this.#need.hasNativeState = false;
      const reading = this.#readProcess();
      const neededBytes = this.#need.bytesAt(reading, this.kind === 'copied') + this.#deferredBytes;
      const isWithinShare =
        isBesideShards &&
        this.kind !== 'copy' &&
        reading.threadBytes + this.#deferredBytes <= FIRST_MACHINE_SHARE * limit;
      const fullShare = this.quotaBytes !== null || isWithinShare ? ABANDON_COPY_SHARE : FULL_SHARE;
      this.#processUse = { share: (neededBytes / limit) * (FULL_SHARE / fullShare), limitBytes: limit };
      this.#gauge.headroomBytes = fullShare * limit - neededBytes;
    } catch (error) {
      if (!isShortage(error)) throw error;
    }
  }

  #readProcess(): ProcessReading {
    const { pages, outside } = readNow();
    this.#bufferBytes = outside;
    return { residentBytes: this.#system.residentBytes(), threadBytes: pages + outside, ...this.#gauge.hostUse };
  }

  /**
   * Computes the used share of the heap. Half of the gaps between objects count as used, because only small objects fit
   * into the gaps. `pages` must not include the free room of the young generation.
   */
  #noteHeap(objects: number, pages: number): void {
    if (pages < NEARLY_ALL * NEARLY_ALL * this.heapBytes) this.#collectedAt = 0;
    this.#deferredBytes = this.measureDeferredBytes();
    this.#heapUse = { share: (objects + pages) / 2 / this.heapBytes, limitBytes: this.heapBytes };
  }

  /** The used share of the heap, including the deferred bytes. */
  get #heapShare(): number {
    return this.#heapUse.share + this.#deferredBytes / this.heapBytes;
  }

  #show(): void {
    const heapUse = { ...this.#heapUse, share: this.#heapShare };
    const use = heapUse.share > this.#processUse.share ? heapUse : this.#processUse;
    const { quotaBytes } = this;
    // A shard shows its own quota, unless another limit is nearer and is reached.
    const ownShare = quotaBytes === null ? 0 : Math.max(1, this.#ownBytes) / quotaBytes;
    const showsQuota = quotaBytes !== null && (use.share < FULL_SHARE || ownShare > use.share);
    this.#gauge.show(showsQuota ? { share: ownShare, limitBytes: quotaBytes, isQuota: true } : use);
    this.#gauge.deployUse = this.#deployUse(heapUse.share * this.heapBytes);
  }

  /** Returns the size of the state, and the size at which its copies would fill the process or one thread's heap. */
  #deployUse(stateHeapBytes: number): BoundUse | null {
    const states = this.#statesInDeploy;
    if (states === null) return null;
    const used = stateHeapBytes + this.#bufferBytes + this.#need.nativeBytes;
    const inProcess = (ABANDON_COPY_SHARE * this.#processUse.limitBytes - this.#need.unrelatedBytes) / states;
    const inHeap = this.heapBytes / (states - 1) + (used - stateHeapBytes);
    return { used: Math.round(used), limit: Math.max(1, Math.round(Math.min(inProcess, inHeap))) };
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
  const young = youngSpace();
  return young === undefined ? 0 : young.space_size - young.space_used_size;
}

const bytesIn = ({ objects, outside }: Reading): number => objects + outside;

const youngSpace = () => getHeapSpaceStatistics().find(({ space_name }) => space_name === YOUNG_SPACE);

function startProfiler(): GCProfiler {
  const profiler = new GCProfiler();
  profiler.start();
  return profiler;
}
