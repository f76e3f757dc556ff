/**
 * Pools the buffers of a leader's batches, to save an allocation for each batch. A buffer may be reused only when all
 * three of its readers are done:
 * - The state machine has applied the batch.
 * - The core has dropped the batch from its window, which is the recent part of the log that it keeps in memory.
 * - Every link has passed the batch to the operating system.
 *
 * If any of these is uncertain, the buffer is left to the garbage collector instead.
 */
import { BufferPool } from '../../../base/buffer-pool.ts';
import { assert } from '../../../core/assert.ts';
import type { Index } from '../../../core/types.ts';

/**
 * The most memory that the pool keeps unused. It equals the size of the core's window. The window fills while a
 * follower stalls, and when the stall ends, all the window's buffers return to the pool together.
 */
const MAX_IDLE_BYTES = 32 * 1024 * 1024;
/**
 * The most memory that the buffers of applied batches may hold while they wait for the core and the links. It is twice
 * the core's window, because the pool rounds the size of a buffer up to a power of two.
 */
const MAX_WAITING_BYTES = 2 * MAX_IDLE_BYTES;
/** Smaller buffers are not pooled. */
const MIN_WAITING_BYTES = 4096;

/** The buffer of one batch. */
export interface BatchBuffer {
  /**
   * Gives the batch a new buffer of at least `bytes` bytes, and returns it. The batch's old buffer goes back to the
   * pool, so copy what you need from the old buffer before any batch calls `allocate` again.
   */
  allocate(bytes: number): Buffer;
  /** Records that the batch, whose last index is `last`, is applied. */
  applied(last: Index): void;
}

export class BatchMemory {
  readonly #pool = new BufferPool(MAX_IDLE_BYTES);
  readonly #isAllSent: () => boolean;
  /**
   * Buffers of applied batches that the core or a link may still read, oldest first.
   * To keep the buffers of all existing batches from being reused, `linkEnded` replaces the array with a new one.
   */
  #waiting: { readonly last: Index; readonly buffer: Buffer }[] = [];
  #waitingBytes = 0;

  /** `isAllSent` must return true only if every open link has passed all its frames to the operating system. */
  constructor(isAllSent: () => boolean) {
    this.#isAllSent = isAllSent;
  }

  forBatch(): BatchBuffer {
    const waiting = this.#waiting;
    let buffer: Buffer | null = null;
    let isApplied = false;
    return {
      allocate: (bytes) => {
        assert(!isApplied, 'an applied batch does not grow');
        const old = buffer;
        buffer = this.#pool.take(bytes);
        if (old !== null) this.#pool.give(old);
        return buffer;
      },
      applied: (last) => {
        assert(!isApplied, "a batch's buffer is returned only once");
        isApplied = true;
        if (buffer === null || buffer.length < MIN_WAITING_BYTES || waiting !== this.#waiting) return;
        waiting.push({ last, buffer });
        this.#waitingBytes += buffer.length;
        while (this.#waitingBytes > MAX_WAITING_BYTES) this.#takeOldest();
      },
    };
  }

  /** Returns buffers to the pool after the core has dropped the batches up to the index `base` from its window. */
  reclaim(base: Index): void {
    const waiting = this.#waiting;
    if (waiting.length === 0 || waiting[0]!.last > base || !this.#isAllSent()) return;
    while (waiting.length > 0 && waiting[0]!.last <= base) this.#pool.give(this.#takeOldest());
  }

  /** Excludes the buffers of all existing batches from reuse: a closed or replaced link may still be sending them. */
  linkEnded(): void {
    this.#waiting = [];
    this.#waitingBytes = 0;
  }

  #takeOldest(): Buffer {
    const { buffer } = this.#waiting.shift()!;
    this.#waitingBytes -= buffer.length;
    assert(this.#waitingBytes >= 0, 'every waiting buffer is counted');
    return buffer;
  }
}
