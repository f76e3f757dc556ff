/**
 * Compaction policy. Chooses the packs that are worth emptying: those that are mostly dead, and small ones when they have
 * become many.
 */
import type { PackUsage } from '../../format/queries.ts';
import { extentBytesOf, type Packing } from './packing.ts';

/** Packs may take this multiple of what is used of them. Below that, space that will die by itself is not copied. */
const MAX_SPACE_FACTOR = 1.5;
/** The factor for packs in the archive, where space is cheap, and what is copied comes back to the scribes. */
const MAX_COLD_SPACE_FACTOR = 8;
const MIN_SMALL_PACKS = 16;
const MAX_VICTIMS = 4096;

export class Victims {
  readonly #smallBytes: number;
  /** The fewest small packs since they were last chosen. If merging cannot make them fewer, it is not tried forever. */
  #smallPacks = 0;

  constructor(packing: Packing) {
    this.#smallBytes = extentBytesOf(packing);
  }

  /** The packs up to `coldThrough` are only in the archive. */
  choose(packs: readonly PackUsage[], coldThrough: number): number[] {
    const cold = packs.filter(({ id }) => id <= coldThrough);
    const warm = packs.slice(cold.length);
    const small = warm.filter(({ bytes }) => bytes < this.#smallBytes);
    const takesSmall = small.length >= Math.max(MIN_SMALL_PACKS, 2 * this.#smallPacks);
    this.#smallPacks = takesSmall ? small.length : Math.min(small.length, this.#smallPacks);
    const chosen = new Set([
      ...wasteful(warm, MAX_SPACE_FACTOR),
      ...(takesSmall ? small : []),
      ...wasteful(cold, MAX_COLD_SPACE_FACTOR),
    ]);
    return Array.from(chosen, ({ id }) => id).slice(0, MAX_VICTIMS);
  }
}

/** The packs that take more than `factor` times what is used of them, if all together do. */
function wasteful(packs: readonly PackUsage[], factor: number): readonly PackUsage[] {
  const excessOf = ({ bytes, usedBytes }: PackUsage): number => bytes - factor * Math.min(bytes, usedBytes);
  return packs.reduce((sum, pack) => sum + excessOf(pack), 0) > 0 ? packs.filter((pack) => excessOf(pack) > 0) : [];
}
