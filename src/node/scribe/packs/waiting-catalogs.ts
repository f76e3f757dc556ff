/**
 * Decides when a catalog takes effect: once the archive has the log up to it, and so every pack that is dead by it. Like the
 * log, dead packs are kept only up to a bound, and never on a disk that is short of space.
 */
import type { Index } from '../../../core/types.ts';
import type { PackCatalog } from '../../../wire/packs/pack.ts';
import type { Unarchived } from '../retention/plan.ts';

export interface WaitingFacts extends Unarchived {
  /** Size of the packs on this disk that are dead by the newest catalog. */
  readonly deadBytes: number;
  readonly isShortOfSpace: boolean;
}

export class WaitingCatalogs {
  /** Kept beside the newest, which an archive that lags a little would never reach. */
  #oldest: PackCatalog | null = null;
  #newest: PackCatalog | null = null;

  get newest(): PackCatalog | null {
    return this.#newest;
  }

  /** Returns false for a catalog that is not the newest. */
  add(catalog: PackCatalog): boolean {
    if (catalog.index <= (this.#newest?.index ?? 0)) return false;
    this.#oldest ??= catalog;
    this.#newest = catalog;
    return true;
  }

  /** Takes out the newest catalog that may take effect; null if all must wait. */
  takeDue({ archived, maxUnarchivedBytes, deadBytes, isShortOfSpace }: WaitingFacts): PackCatalog | null {
    const through: Index = deadBytes > (isShortOfSpace ? 0 : maxUnarchivedBytes) ? Number.POSITIVE_INFINITY : archived;
    const due = [this.#newest, this.#oldest].find((it) => it !== null && it.index <= through) ?? null;
    if (due === this.#newest) this.#newest = null;
    if (due !== null) this.#oldest = this.#newest;
    return due;
  }
}
