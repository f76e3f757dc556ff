/**
 * The memory in which an application's commands are gathered. The node's thread shares it, and copies the commands from
 * there straight into a batch of the log, or into a request to the leader. A frame only says where the commands are.
 *
 * Only the application's thread allocates and frees, so no lock is needed. It frees the memory of a call when the node's
 * thread has answered that call. Until then, a retry may read the commands again.
 */
import { BufferPool } from '../../base/buffer-pool.ts';
import { bufferView } from '../../base/bytes.ts';
import type { CommandPool } from '../../node/client/encoded-commands.ts';

/** The kernel provides a page only when it is first used. Freed blocks are reused first, so a light load uses few. */
export const COMMAND_MEMORY_BYTES = 32 * 1024 * 1024;
/** The size of a block is a power of two, and at least 2 to the power of this. */
const MIN_SIZE_CLASS = 9;
/** How much of the unshared memory is kept for reuse. */
const MAX_IDLE_BYTES = 8 * 1024 * 1024;

const sizeClassOf = (bytes: number): number => 32 - Math.clz32(Math.max(bytes, 2 ** MIN_SIZE_CLASS) - 1);

export class CommandMemory implements CommandPool {
  readonly #memory: SharedArrayBuffer;
  /** The freed blocks of each size class. */
  readonly #free = new Map<number, Buffer[]>();
  /** Serves the calls for which the shared memory has no room. Their commands are copied into their frames. */
  readonly #unshared = new BufferPool(MAX_IDLE_BYTES);
  /** The memory up to this offset has been cut into blocks. */
  #cutBytes = 0;
  #usedBlocks = 0;

  constructor(memory: SharedArrayBuffer) {
    this.#memory = memory;
  }

  /** True if the node's thread can read `bytes` where they are. */
  holds(bytes: Uint8Array): boolean {
    return bytes.buffer === this.#memory;
  }

  take(bytes: number): Buffer {
    const sizeClass = sizeClassOf(bytes);
    const block = this.#free.get(sizeClass)?.pop() ?? this.#cut(2 ** sizeClass);
    if (block === null) return this.#unshared.take(bytes);
    this.#usedBlocks++;
    return block;
  }

  give(block: Buffer): void {
    if (!this.holds(block)) {
      this.#unshared.give(block);
      return;
    }
    this.#usedBlocks--;
    const sizeClass = sizeClassOf(block.length);
    const free = this.#free.get(sizeClass);
    if (free === undefined) this.#free.set(sizeClass, [block]);
    else free.push(block);
  }

  #cut(bytes: number): Buffer | null {
    if (this.#cutBytes + bytes > this.#memory.byteLength) {
      if (this.#usedBlocks > 0 || bytes > this.#memory.byteLength) return null;
      // All blocks are free, but an earlier load has cut them to other sizes.
      this.#free.clear();
      this.#cutBytes = 0;
    }
    this.#cutBytes += bytes;
    return bufferView(this.#memory, this.#cutBytes - bytes, bytes);
  }
}
