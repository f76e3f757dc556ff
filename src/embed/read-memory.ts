/**
 * The shared memory into which a node's own scribe reads records for the application's thread. A new buffer for each reply
 * would cause many full garbage collections in both threads.
 *
 * A reader that stops early never gives its buffer back, and V8 does not count shared memory when it decides to collect
 * garbage. So the buffers that still exist are counted here, and have a limit.
 */
import { BufferPool } from '../base/buffer-pool.ts';

export const MAX_READ_MEMORY_BYTES = 64 * 1024 * 1024;

export class ReadMemory {
  #existingBytes = 0;
  readonly #collected = new FinalizationRegistry<number>((bytes) => {
    this.#existingBytes -= bytes;
  });
  readonly #pool = new BufferPool(MAX_READ_MEMORY_BYTES / 4, (bytes) => {
    const memory = new SharedArrayBuffer(bytes);
    this.#existingBytes += bytes;
    this.#collected.register(memory, bytes);
    return Buffer.from(memory);
  });

  /** Returns null at the limit. The reply then comes in ordinary memory, which soon causes a collection. */
  take(bytes: number): Buffer | null {
    return this.#existingBytes < MAX_READ_MEMORY_BYTES ? this.#pool.take(bytes) : null;
  }

  give(buffer: Buffer): void {
    this.#pool.give(buffer);
  }
}
