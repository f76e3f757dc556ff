/**
 * Buffers for reuse. V8 counts the memory of every new buffer that outlives a scavenge towards its next full garbage
 * collection, so a hot path that makes one for each batch causes several such collections a second.
 */

/** Smaller buffers come from Node's own pool, and are not worth keeping. */
const MIN_POOLED_BYTES = 4096;

/** The exponent of the lowest power of two that is at least `bytes`. */
const sizeClassOf = (bytes: number): number => 32 - Math.clz32(bytes - 1);

/** Large buffers for reuse. A new one for each batch would cause several full garbage collections a second. */
export class BufferPool {
  readonly #maxIdleBytes: number;
  readonly #idle: Buffer[][] = Array.from({ length: 32 }, () => []);
  #idleBytes = 0;

  /** `maxIdleBytes`: the most memory that waits for reuse. */
  constructor(maxIdleBytes: number) {
    this.#maxIdleBytes = maxIdleBytes;
  }

  /** A buffer of at least `bytes` and less than twice as many. It holds whatever its last user has left in it. */
  take(bytes: number): Buffer {
    if (bytes < MIN_POOLED_BYTES) return Buffer.allocUnsafe(bytes);
    const sizeClass = sizeClassOf(bytes);
    const buffer = this.#idle[sizeClass]?.pop();
    if (buffer === undefined) return Buffer.allocUnsafeSlow(2 ** sizeClass);
    this.#idleBytes -= buffer.length;
    return buffer;
  }

  /** Takes back a buffer of `take`. Nobody may use it, or a view of it, afterwards. */
  give(buffer: Buffer): void {
    if (buffer.length < MIN_POOLED_BYTES || this.#idleBytes + buffer.length > this.#maxIdleBytes) return;
    this.#idleBytes += buffer.length;
    this.#idle[sizeClassOf(buffer.length)]?.push(buffer);
  }
}
