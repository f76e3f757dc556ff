/**
 * Decides which packs a segment or a snapshot needs. It sees the catalog of the named logs only now and then, so it knows a
 * pack's commit and end only within bounds. It may name a pack too many, and must never name one too few.
 */
import type { Index } from '../../../core/types.ts';
import { deadBy, type PackCatalog } from '../../../wire/packs/pack.ts';

const NEVER = Number.POSITIVE_INFINITY;

/** A pack's id is the index of the entry that opened it. If it was committed, then before the next one was opened. */
interface Pack {
  readonly id: number;
  /** No later entry has committed it. */
  committedBy: Index;
  /** No state from this entry on needs it. */
  deadFrom: Index;
}

export class PackTable {
  /** In order of their ids. */
  #packs: Pack[] = [];
  #through = 0;

  /** Every pack up to this id that was ever committed is known, or was needless before the table began. */
  get through(): number {
    return this.#through;
  }

  /** `found`: the ids of packs that exist, looked for after `catalog` was read. Needed only if its `through` has grown. */
  learn(catalog: PackCatalog, found: Iterable<number>): void {
    const added = [...new Set(found)].filter((id) => id > this.#through && id <= catalog.through);
    for (const id of added.sort((one, other) => one - other)) {
      const before = this.#packs.at(-1);
      if (before !== undefined) before.committedBy = Math.min(before.committedBy, id);
      this.#packs.push({ id, committedBy: catalog.index, deadFrom: NEVER });
    }
    this.#through = Math.max(this.#through, catalog.through);
    const isDead = deadBy(catalog);
    for (const pack of this.#packs) if (isDead(pack.id)) pack.deadFrom = Math.min(pack.deadFrom, catalog.index);
  }

  /** The packs that these entries may have committed. Any segment with such an entry names them, whoever has cut it. */
  committedIn(first: Index, last: Index): number[] {
    return this.#packs.filter(({ id, committedBy }) => id <= last && committedBy >= first).map(({ id }) => id);
  }

  /** The packs that the state after this entry may need. */
  liveAt(index: Index): number[] {
    return this.#packs.filter(({ id, deadFrom }) => id <= index && index < deadFrom).map(({ id }) => id);
  }

  /** No earlier entry or state will be asked for. Returns the ids of the packs that only those needed. */
  forgetBefore(index: Index): number[] {
    const needless = this.#packs.filter(({ deadFrom }) => deadFrom < index);
    this.#packs = this.#packs.filter(({ deadFrom }) => deadFrom >= index);
    return needless.map(({ id }) => id);
  }
}
