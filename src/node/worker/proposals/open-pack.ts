/**
 * Gives bodies their places. They follow each other in one pack, until that is large or old enough, or the leadership ends. The
 * bodies of one batch of commands lie in one pack, so no command names a pack that the log has closed before it.
 */
import type { Index, PackRange } from '../../../core/types.ts';
import { MAX_PACK_BYTES } from '../../../wire/pack.ts';

/** When a pack of bodies is closed. Until then it is neither deleted nor archived. */
export interface PackLimits {
  /** At so many bytes, and at 32 MiB at the latest. */
  readonly packBytes: number;
  /** So many milliseconds after its first body. */
  readonly packMillis: number;
}

export class OpenPack {
  /** By the leader's monotonic clock; infinite if no pack is open. */
  closesAt = Number.POSITIVE_INFINITY;
  #id = 0;
  #bytes = 0;

  /** Call this before the first body of a batch of commands, which begins at the entry `index`. */
  begin(index: Index, now: number, { packBytes, packMillis }: PackLimits): void {
    if (this.#id !== 0 && this.#bytes < Math.min(packBytes, MAX_PACK_BYTES / 2) && now < this.closesAt) return;
    this.#id = index;
    this.#bytes = 0;
    this.closesAt = now + packMillis;
  }

  take(length: number): PackRange {
    this.#bytes += length;
    return { pack: this.#id, offset: this.#bytes - length, length };
  }

  close(): void {
    this.#id = 0;
    this.closesAt = Number.POSITIVE_INFINITY;
  }
}
