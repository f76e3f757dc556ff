/**
 * Counts the items of a table that were used recently, without a scan of the table.
 *
 * A table that forgets its least recently used item is meant to be full: in time it fills up with items that nobody
 * needs, and forgetting those does no harm. Its size therefore says nothing. Harm begins when the table is full of
 * items that are still in use, so the bound of such a table is the number of recently used items.
 */

/** Items are counted by the minute of their last use. */
const SLOT_MILLIS = 60_000;

const slotOf = (millis: number): number => Math.floor(millis / SLOT_MILLIS);

export class RecentCount {
  readonly #windowMillis: number;
  /** For each minute, the number of items that were last used in it. Minutes before the window may be missing. */
  readonly #counts = new Map<number, number>();

  constructor(windowMillis: number) {
    this.#windowMillis = windowMillis;
  }

  /** Counts an item that was last used at `millis`. Times must not decrease from call to call. */
  add(millis: number): void {
    const slot = slotOf(millis);
    const count = this.#counts.get(slot) ?? 0;
    this.#counts.set(slot, count + 1);
    if (count > 0) return;
    const first = slotOf(millis - this.#windowMillis);
    for (const old of this.#counts.keys()) {
      if (old >= first) break;
      this.#counts.delete(old);
    }
  }

  /** Takes back an `add` with the same time. */
  remove(millis: number): void {
    const slot = slotOf(millis);
    const count = this.#counts.get(slot) ?? 0;
    if (count > 1) this.#counts.set(slot, count - 1);
    else this.#counts.delete(slot);
  }

  /** Notes that an item, which was last used at `fromMillis`, is used again at `toMillis`. */
  move(fromMillis: number, toMillis: number): void {
    if (slotOf(fromMillis) === slotOf(toMillis)) return;
    this.remove(fromMillis);
    this.add(toMillis);
  }

  /** Returns the number of items that were used within the window, or up to a minute before it. */
  at(nowMillis: number): number {
    const first = slotOf(nowMillis - this.#windowMillis);
    let sum = 0;
    for (const [slot, count] of this.#counts) if (slot >= first) sum += count;
    return sum;
  }
}
