/**
 * A pool of reusable buffers. V8 adds up the sizes of new buffers that survive a minor garbage collection, and a high
 * total triggers a full collection. A hot path that allocated a buffer for each batch would therefore cause several
 * full collections per second.
 */

/** Smaller buffers come from Node's own pool, and are not worth keeping. */
const MIN_POOLED_BYTES = 4096;

/** Returns the exponent of the smallest power of two that is at least `bytes`. */
const sizeClassOf = (bytes: number): number => 32 - Math.clz32(bytes - 1);

/** Keeps returned buffers for reuse, in one list for each power-of-two size. */
export class BufferPool {
  readonly #maxIdleBytes: number;
  /** Makes all buffers of this pool, if they must not be ordinary ones. */
  readonly #allocate: ((bytes: number) => Buffer) | undefined;
  readonly #idle: Buffer[][] = Array.from({ length: 32 }, () => []);
  #idleBytes = 0;

  /** The pool keeps at most `maxIdleBytes` of unused buffers, and leaves the rest to the garbage collector. */
  constructor(maxIdleBytes: number, allocate?: (bytes: number) => Buffer) {
    this.#allocate = allocate;
    this.#maxIdleBytes = maxIdleBytes;
  }

  /** Returns a buffer of at least `bytes` bytes and less than twice that size. The buffer is not zeroed. */
  take(bytes: number): Buffer {
    if (bytes < MIN_POOLED_BYTES) return this.#allocate?.(bytes) ?? Buffer.allocUnsafe(bytes);
    const sizeClass = sizeClassOf(bytes);
    const buffer = this.#idle[sizeClass]?.pop();
    if (buffer === undefined) return this.#allocate?.(2 ** sizeClass) ?? Buffer.allocUnsafeSlow(2 ** sizeClass);
    this.#idleBytes -= buffer.length;
    return buffer;
  }

  /** Puts a buffer from `take` back into the pool. The buffer and its views must not be used afterwards. */
  give(buffer: Buffer): void {
    if (buffer.length < MIN_POOLED_BYTES || this.#idleBytes + buffer.length > this.#maxIdleBytes) return;
    this.#idleBytes += buffer.length;
    this.#idle[sizeClassOf(buffer.length)]?.push(buffer);
  }
}
