/** Chooses the packs that are worth emptying: those that are mostly dead, and small ones when they have become many. */
import type { PackUsage } from '../../format/catalog.ts';
import { extentBytesOf, type Packing } from './packing.ts';

/** Packs may take this multiple of what is used of them. Below that, space that will die by itself is not copied. */
const MAX_SPACE_FACTOR = 1.5;
const MIN_SMALL_PACKS = 16;
const MAX_VICTIMS = 4096;

export class Victims {
  readonly #smallBytes: number;
  /** The fewest small packs since they were last chosen. If merging cannot make them fewer, it is not tried forever. */
  #smallPacks = 0;

  constructor(packing: Packing) {
    this.#smallBytes = extentBytesOf(packing);
  }

  choose(packs: readonly PackUsage[]): number[] {
    const excess = packs.reduce((sum, pack) => sum + excessOf(pack), 0);
    const small = packs.filter(({ bytes }) => bytes < this.#smallBytes).length;
    const takesSmall = small >= Math.max(MIN_SMALL_PACKS, 2 * this.#smallPacks);
    this.#smallPacks = takesSmall ? small : Math.min(small, this.#smallPacks);
    return packs
      .filter((pack) => (excess > 0 && excessOf(pack) > 0) || (takesSmall && pack.bytes < this.#smallBytes))
      .slice(0, MAX_VICTIMS)
      .map(({ id }) => id);
  }
}

const excessOf = ({ bytes, usedBytes }: PackUsage): number => bytes - MAX_SPACE_FACTOR * Math.min(bytes, usedBytes);
