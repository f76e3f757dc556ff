/**
 * Buffers the newest committed batches on the leader, so that the archive's uploader need not read them back from the
 * scribes. The batches are copied, because the leader reuses their memory. They are handed out in segments, and each
 * segment becomes one object of the archive.
 *
 * The buffer never delays a client's write. When it is full, it drops its contents, and the uploader reads those
 * entries from the scribes instead.
 */
import { BufferPool } from '../../../base/buffer-pool.ts';
import type { Clock } from '../../../base/clock.ts';
import { type Batch, type EntryId, type Index, isStub, lastIndex } from '../../../core/types.ts';

/** A segment is due for upload when its first batch has waited `DUE_MILLIS`, or its batches total `DUE_BYTES`. */
export const DUE_MILLIS = 900;
const DUE_BYTES = 6 * 1024 * 1024;
/** A segment can grow to about this size while the previous segment is still being uploaded. */
export const SEGMENT_BYTES = 16 * 1024 * 1024;
const MAX_BYTES = 4 * SEGMENT_BYTES;
/** The number of batches is limited too, because even a tiny batch costs heap memory. */
const MAX_BATCHES = 100_000;
/** The batches are copied into slabs: buffers of at least this size, each of which can hold many batches. */
const SLAB_BYTES = 1024 * 1024;

export class Tail {
  readonly #clock: Pick<Clock, 'now' | 'setTimer'>;
  readonly #pool = new BufferPool(SEGMENT_BYTES);
  /** The buffers that hold waiting or uploading batches, oldest first. `last` is the last entry in a buffer. */
  #slabs: { readonly buffer: Buffer; used: number; last: Index }[] = [];
  #slabBytes = 0;
  #waiting: Batch[] = [];
  #waitingBytes = 0;
  #dueAt = 0;
  #wake: (() => void) | null = null;

  constructor(clock: Pick<Clock, 'now' | 'setTimer'>) {
    this.#clock = clock;
  }

  /** The oldest batch that is waiting for upload. */
  get first(): Batch | undefined {
    return this.#waiting[0];
  }

  add(batch: Batch): void {
    // A new leader may still hold stubs from its time as a learner: bulk batches without their content. A stub is left
    // out, and the uploader reads the complete batch from the scribes.
    if (isStub(batch)) return;
    const { length } = batch.bytes;
    const before = this.#waiting.at(-1);
    const isFull = this.#slabBytes > MAX_BYTES || this.#waiting.length >= MAX_BATCHES;
    if (isFull || (before !== undefined && lastIndex(before) + 1 !== batch.firstIndex)) this.#forget();
    const slab = this.#slabFor(length);
    slab.buffer.set(batch.bytes, slab.used);
    this.#waiting.push({ ...batch, bytes: slab.buffer.subarray(slab.used, slab.used + length) });
    slab.used += length;
    slab.last = lastIndex(batch);
    this.#waitingBytes += length;
    if (this.#waiting.length === 1) this.#dueAt = this.#clock.now() + DUE_MILLIS;
    if (this.#waiting.length === 1 || this.#waitingBytes >= DUE_BYTES) this.#wake?.();
  }

  /** Drops the waiting batches up to the given entry. The uploader calls this for entries that are already archived. */
  skipThrough({ index }: EntryId): void {
    this.#remove(this.#waiting.findLastIndex(({ firstIndex }) => firstIndex <= index) + 1);
  }

  /**
   * Removes and returns the batches of the next segment, or an empty list if no segment is due. Their bytes stay valid
   * until `release` is called for them.
   */
  take(): readonly Batch[] {
    if (this.#waitingBytes < DUE_BYTES && this.#clock.now() < this.#dueAt) return [];
    let count = 0;
    for (let bytes = 0; count < this.#waiting.length && bytes < SEGMENT_BYTES; count++)
      bytes += this.#waiting[count]!.bytes.length;
    return this.#remove(count);
  }

  /** Resolves when a segment may have become due, or when `hurry` is called. Only one caller may wait at a time. */
  changed(): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        cancel?.();
        this.#wake = null;
        resolve();
      };
      const cancel = this.#waiting.length === 0 ? null : this.#clock.setTimer(this.#dueAt - this.#clock.now(), wake);
      this.#wake = wake;
    });
  }

  /** Makes the waiting batches due immediately, and wakes the caller of `changed`. */
  hurry(): void {
    this.#dueAt = 0;
    this.#wake?.();
  }

  /** Allows the memory of the batches up to `index` to be reused. Call it when their upload has finished. */
  release(index: Index): void {
    const through = Math.min(index, (this.first?.firstIndex ?? Number.POSITIVE_INFINITY) - 1);
    while (this.#slabs.length > 0 && this.#slabs[0]!.last <= through) {
      const { buffer } = this.#slabs.shift()!;
      this.#slabBytes -= buffer.length;
      this.#pool.give(buffer);
    }
  }

  #remove(count: number): Batch[] {
    const removed = this.#waiting.splice(0, count);
    for (const { bytes } of removed) this.#waitingBytes -= bytes.length;
    return removed;
  }

  #slabFor(bytes: number): { readonly buffer: Buffer; used: number; last: Index } {
    const newest = this.#slabs.at(-1);
    if (newest !== undefined && newest.used + bytes <= newest.buffer.length) return newest;
    const slab = { buffer: this.#pool.take(Math.max(SLAB_BYTES, bytes)), used: 0, last: 0 };
    this.#slabs.push(slab);
    this.#slabBytes += slab.buffer.length;
    return slab;
  }

  /** Drops all waiting batches. Their slabs do not go back to the pool, because an upload may still be reading them. */
  #forget(): void {
    this.#slabs = [];
    this.#slabBytes = 0;
    this.#remove(this.#waiting.length);
  }
}
