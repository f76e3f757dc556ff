/**
 * Reuses the memory of a leader's batches. Three things read a batch: the state machine's host until it is applied, the
 * core until it leaves the log's window, and a link until the kernel has taken it. A buffer is reused only after all
 * three. In every other case it is left to the garbage collector.
 */
import { BufferPool } from '../../base/buffer-pool.ts';
import type { Index } from '../../core/types.ts';

const MAX_IDLE_BYTES = 8 * 1024 * 1024;
/** Applied batches that wait for reuse. More pile up only while a follower lags or a link is never idle. */
const MAX_WAITING = 64;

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
  /** Replaced when its buffers must not be reused. */
  #waiting: { readonly last: Index; readonly buffer: Buffer }[] = [];

  /** `isAllSent`: true if no open link has anything queued. */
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
        if (buffer !== null && waiting.push({ last, buffer }) > MAX_WAITING) waiting.shift();
      },
    };
  }

  /** The core's log holds nothing up to `base` any more. */
  reclaim(base: Index): void {
    const waiting = this.#waiting;
    if (waiting.length === 0 || waiting[0]!.last > base || !this.#isAllSent()) return;
    while (waiting.length > 0 && waiting[0]!.last <= base) this.#pool.give(waiting.shift()!.buffer);
  }

  /** A link has ended or was replaced. It may still send what it has queued, so no batch until now is reused. */
  linkEnded(): void {
    this.#waiting = [];
  }
}
