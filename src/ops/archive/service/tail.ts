/**
 * The newest committed batches, kept for the archive so that they need not be read back from the scribes. They are copied,
 * since a leader reuses their memory. It never holds a write up: when it is full, it forgets.
 */
import { BufferPool } from '../../../base/buffer-pool.ts';
import type { Clock } from '../../../base/clock.ts';
import { type Batch, type EntryId, type Index, isStub, lastIndex } from '../../../core/types.ts';

/** A segment is due when its first batch has waited so long, or when so many bytes wait. */
export const DUE_MILLIS = 900;
const DUE_BYTES = 6 * 1024 * 1024;
/** Segments grow up to this size while the store is busy with the one before. */
export const SEGMENT_BYTES = 16 * 1024 * 1024;
const MAX_BYTES = 4 * SEGMENT_BYTES;
/** Each takes some heap, however small it is. */
const MAX_BATCHES = 100_000;
const SLAB_BYTES = 1024 * 1024;

export class Tail {
  readonly #clock: Pick<Clock, 'now' | 'setTimer'>;
  readonly #pool = new BufferPool(SEGMENT_BYTES);
  /** The memory of batches that wait or are being uploaded, oldest first. */
  #slabs: { readonly buffer: Buffer; used: number; last: Index }[] = [];
  #slabBytes = 0;
  #waiting: Batch[] = [];
  #waitingBytes = 0;
  #dueAt = 0;
  #wake: (() => void) | null = null;

  constructor(clock: Pick<Clock, 'now' | 'setTimer'>) {
    this.#clock = clock;
  }

  /** The oldest batch that waits. */
  get first(): Batch | undefined {
    return this.#waiting[0];
  }

  add(batch: Batch): void {
    // A new leader may have a stub from when it followed. The next batch shows the gap, which is read from the scribes.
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

  /** Drops what the archive has. */
  skipThrough({ index }: EntryId): void {
    this.#remove(this.#waiting.findLastIndex(({ firstIndex }) => firstIndex <= index) + 1);
  }

  /** The next segment, or nothing if none is due. Its bytes stay as they are until `release`. */
  take(): readonly Batch[] {
    if (this.#waitingBytes < DUE_BYTES && this.#clock.now() < this.#dueAt) return [];
    let count = 0;
    for (let bytes = 0; count < this.#waiting.length && bytes < SEGMENT_BYTES; count++)
      bytes += this.#waiting[count]!.bytes.length;
    return this.#remove(count);
  }

  /** Resolves when a segment may have become due, or at `hurry`. For one caller at a time. */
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

  /** What waits is due now. */
  hurry(): void {
    this.#dueAt = 0;
    this.#wake?.();
  }

  /** Nobody reads the batches up to `index` any more. */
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

  /** The slabs are not reused, since an upload may still read some. */
  #forget(): void {
    this.#slabs = [];
    this.#slabBytes = 0;
    this.#remove(this.#waiting.length);
  }
}
