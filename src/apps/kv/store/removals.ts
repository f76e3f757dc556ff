/**
 * Remembers which log entry deleted each key, so that WATCH notices deletions. To save memory, old deletions are
 * forgotten. WATCH may then report a change of a missing key although the key did not change.
 */
const MAX_BYTES = 8 * 1024 * 1024;
/** Approximate bytes of memory that it takes to remember one deleted key, in addition to the key itself. */
const OVERHEAD_BYTES = 100;

export class Removals {
  /** Deleted key → index of the log entry that deleted the key. The oldest deletion is first. */
  #removed = new Map<string, number>();
  #bytes = 0;
  #forgotten = 0;

  note(key: string, index: number): void {
    if (!this.#removed.delete(key)) this.#bytes += key.length + OVERHEAD_BYTES;
    this.#removed.set(key, index);
    if (this.#bytes > MAX_BYTES) this.#forgetOlderHalf();
  }

  noteAll(index: number): void {
    this.#removed.clear();
    this.#bytes = 0;
    this.#forgotten = index;
  }

  /** Every deletion up to this log entry may be forgotten. */
  get forgotten(): number {
    return this.#forgotten;
  }

  /** All deletions that are remembered, the oldest first. */
  get noted(): Iterable<readonly [key: string, index: number]> {
    return this.#removed;
  }

  /** Index of the log entry that deleted `key`, or a later index if the store no longer remembers the deletion. */
  of(key: string): number {
    return this.#removed.get(key) ?? this.#forgotten;
  }

  /** To save memory, forget the older half of the deleted keys at once. Removing keys one by one from a Map is slow. */
  #forgetOlderHalf(): void {
    const kept = new Map<string, number>();
    let bytes = 0;
    for (const [key, index] of this.#removed) {
      if (this.#bytes - bytes <= MAX_BYTES / 2) {
        kept.set(key, index);
        continue;
      }
      bytes += key.length + OVERHEAD_BYTES;
      this.#forgotten = Math.max(this.#forgotten, index);
    }
    this.#removed = kept;
    this.#bytes -= bytes;
  }
}
