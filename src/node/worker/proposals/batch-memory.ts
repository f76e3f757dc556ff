/**
 * Reuses the memory of a leader's batches. Three things read a batch: the state machine's host until it is applied, the
 * core until it leaves the log's window, and a link until the kernel has taken it. A buffer is reused only after all
 * three. In every other case it is left to the garbage collector.
 */
import { BufferPool } from '../../../base/buffer-pool.ts';
import type { Index } from '../../../core/types.ts';

/** The size of the log's window, which fills and empties again whenever a follower stalls. */
const MAX_IDLE_BYTES = 32 * 1024 * 1024;
/** A buffer may be twice as large as its batch. More than the window's buffers pile up only if a link is never idle. */
const MAX_WAITING_BYTES = 2 * MAX_IDLE_BYTES;
/** Smaller buffers are not pooled. */
const MIN_WAITING_BYTES = 4096;

/** The buffer of one batch. */
export interface BatchBuffer {
  /** Replaces the buffer. The old one may be read until anything else is allocated. */
  allocate(bytes: number): Buffer;
  /** The batch, which ends at `last`, is applied. */
  applied(last: Index): void;
}

export class BatchMemory {
  readonly #pool = new BufferPool(MAX_IDLE_BYTES);
  readonly #isAllSent: () => boolean;
  /** Buffers of applied batches, oldest first. Replaced when none that exists may be reused. */
  #waiting: { readonly last: Index; readonly buffer: Buffer }[] = [];
  #waitingBytes = 0;

  /** `isAllSent`: true if no open link still reads the memory of a frame. */
  constructor(isAllSent: () => boolean) {
    this.#isAllSent = isAllSent;
  }

  forBatch(): BatchBuffer {
    const waiting = this.#waiting;
    let buffer: Buffer | null = null;
    return {
      allocate: (bytes) => {
        const old = buffer;
        buffer = this.#pool.take(bytes);
        if (old !== null) this.#pool.give(old);
        return buffer;
      },
      applied: (last) => {
        if (buffer === null || buffer.length < MIN_WAITING_BYTES || waiting !== this.#waiting) return;
        waiting.push({ last, buffer });
        this.#waitingBytes += buffer.length;
        while (this.#waitingBytes > MAX_WAITING_BYTES) this.#takeOldest();
      },
    };
  }

  /** The core's log holds nothing up to `base` any more. */
  reclaim(base: Index): void {
    const waiting = this.#waiting;
    if (waiting.length === 0 || waiting[0]!.last > base || !this.#isAllSent()) return;
    while (waiting.length > 0 && waiting[0]!.last <= base) this.#pool.give(this.#takeOldest());
  }

  /** A link has ended or was replaced. It may still send what it has queued, so no batch until now is reused. */
  linkEnded(): void {
    this.#waiting = [];
    this.#waitingBytes = 0;
  }

  #takeOldest(): Buffer {
    const { buffer } = this.#waiting.shift()!;
    this.#waitingBytes -= buffer.length;
    return buffer;
  }
}
