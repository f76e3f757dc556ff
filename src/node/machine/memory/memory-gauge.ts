/**
 * Memory statistics that the worker's thread (the "host") and the state machine's thread exchange through shared
 * memory, so that neither has to wait for a message.
 * - The state machine's thread publishes how much memory the state needs (memory-meter.ts), and how many client
 *   sessions the state has. It also publishes the headroom: the bytes that the process can still take until it is full.
 *   And it publishes whether the state can be frozen, in which case a snapshot needs no second copy, and how
 *   long it has spent applying entries.
 * - The host publishes how much memory its own thread uses, which must not be counted as state.
 */
import { getHeapStatistics } from 'node:v8';
import type { BoundUse } from '../../../base/alarms/bounds.ts';
import { systemClock } from '../../../base/clock.ts';
import type { MemoryUse } from '../../../core/types.ts';
import { collectGarbage } from './collect-garbage.ts';

/**
 * The number of shared fields. By position, they are:
 * - 0: the fraction of the memory limit that is needed
 * - 1: that limit in bytes
 * - 2: `isCollecting`
 * - 3: `sessions`
 * - 4: `hasCopy`
 * - 5: `hostBytes`
 * - 6: `headroomBytes`
 * - 7: `canFreeze`
 * - 8 and 9: `deployUse`
 * - 10: whether the limit is a quota
 * - 11: `isBesideShards`
 * - 12: `applyMillis`
 */
const FIELDS = 13;
/**
 * Bounds of the interval between two measurements of the process's memory (see `pollMillis`). A measurement can take
 * 0.4 ms, which is too long to repeat for every write.
 */
const POLL_MILLIS = { min: 5, max: 250 };
/**
 * The fastest rate at which the headroom can shrink: about 4 GiB per second. A process can obtain about 2 GiB of pages
 * per second, and each byte of state counts twice if a snapshot needs a second copy.
 */
const MAX_BYTES_PER_MILLI = 4 * 1024 * 1024;
/**
 * V8 lets about this many bytes of unreachable buffers pile up before it collects them. If the headroom is smaller than
 * this, that garbage alone could make the process seem full, so `publishHostUse` may force a collection.
 */
const GARBAGE_BYTES = 64 * 1024 * 1024;

/** The lowest memory use of the host's thread since it last forced a collection. All gauges of that thread share it. */
let lowestHostBytes = Number.POSITIVE_INFINITY;

let servesShards = false;

/** Tells the state machines that this thread hosts that their process also serves shards of named machines. */
export function noteServedShards(): void {
  servesShards = true;
}

export class MemoryGauge {
  readonly memory: SharedArrayBuffer;
  readonly #fields: Float64Array;
  #hostMeasuredAt = Number.NEGATIVE_INFINITY;

  constructor(memory = new SharedArrayBuffer(FIELDS * Float64Array.BYTES_PER_ELEMENT)) {
    this.memory = memory;
    this.#fields = new Float64Array(memory);
  }

  /** Publishes a measurement. Called in the state machine's thread. */
  show({ share, limitBytes, isQuota }: MemoryUse): void {
    this.#fields[10] = isQuota ? 1 : 0;
    this.#fields[1] = limitBytes;
    this.#fields[0] = share;
  }

  /** True during a forced garbage collection in the state machine's thread. That pause must not count as a hang. */
  get isCollecting(): boolean {
    return this.#fields[2] === 1;
  }

  set isCollecting(value: boolean) {
    this.#fields[2] = value ? 1 : 0;
  }

  /** The time that the state machine's thread has spent applying entries. */
  get applyMillis(): number {
    return this.#fields[12]!;
  }

  set applyMillis(millis: number) {
    this.#fields[12] = millis;
  }

  /** The number of client sessions in the state. */
  get sessions(): number {
    return this.#fields[3]!;
  }

  set sessions(count: number) {
    this.#fields[3] = count;
  }

  /** Whether a snapshot can be taken from the live state while commands go on (../frozen-state.ts). */
  get canFreeze(): boolean {
    return this.#fields[7] === 1;
  }

  set canFreeze(value: boolean) {
    this.#fields[7] = value ? 1 : 0;
  }

  /** Whether shards of named machines, which have quotas of their own, take a part of the process's memory. */
  get isBesideShards(): boolean {
    return this.#fields[11] === 1;
  }

  set isBesideShards(value: boolean) {
    this.#fields[11] = value ? 1 : 0;
  }

  /** The bytes of the state, and the most for which a deploy has room. Null if unmeasured, or if no deploy can come. */
  get deployUse(): BoundUse | null {
    const limit = this.#fields[9]!;
    return limit === 0 ? null : { used: this.#fields[8]!, limit };
  }

  set deployUse(use: BoundUse | null) {
    this.#fields[8] = use?.used ?? 0;
    this.#fields[9] = use?.limit ?? 0;
  }

  /** The interval between measurements of the process: the shortest time in which the headroom could be used up. */
  get pollMillis(): number {
    return Math.min(POLL_MILLIS.max, Math.max(POLL_MILLIS.min, this.#fields[6]! / MAX_BYTES_PER_MILLI));
  }

  /** Publishes how many more bytes the process can take before it counts as full. */
  set headroomBytes(bytes: number) {
    this.#fields[6] = bytes;
  }

  /**
   * Publishes the memory use of the host's thread, and whether a second copy of the state exists. The host calls this
   * before it sends a task to the state machine's thread. If the process is nearly full and the host's memory has
   * grown, this collects the host's garbage first.
   */
  publishHostUse(hasCopy: boolean): void {
    this.#fields[4] = hasCopy ? 1 : 0;
    this.isBesideShards = servesShards;
    const now = systemClock.now();
    if (now - this.#hostMeasuredAt < this.pollMillis) return;
    this.#hostMeasuredAt = now;
    let bytes = hostBytes();
    lowestHostBytes = Math.min(lowestHostBytes, bytes);
    if (this.now !== null && this.#fields[6]! < GARBAGE_BYTES && bytes > lowestHostBytes + GARBAGE_BYTES / 3) {
      collectGarbage();
      bytes = hostBytes();
      lowestHostBytes = bytes;
    }
    this.#fields[5] = bytes;
  }

  /** The values that the host has published last. */
  get hostUse(): { readonly hasCopy: boolean; readonly hostBytes: number } {
    return { hasCopy: this.#fields[4] === 1, hostBytes: this.#fields[5]! };
  }

  /** The latest measurement of the state's memory, or null before the first measurement. */
  get now(): MemoryUse | null {
    const share = this.#fields[0]!;
    if (share === 0) return null;
    const limitBytes = this.#fields[1]!;
    return this.#fields[10] === 1 ? { share, limitBytes, isQuota: true } : { share, limitBytes };
  }
}

function hostBytes(): number {
  const { total_heap_size: pages, external_memory: outside } = getHeapStatistics();
  return pages + outside;
}
