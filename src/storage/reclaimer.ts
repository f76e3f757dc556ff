/**
 * Returns the space of a `DurableLog`'s dropped entries to a disk that is nearly full. Normally the journal keeps old
 * segment files for reuse, and compacts only where that is cheap. The journal tries harder when it runs out of space
 * itself, but it cannot see that another log or program on the same disk does. This file looks at the disk for it.
 */
import { resolve } from 'node:path';
import { freeBytes } from './device.ts';
import type { Journal } from './journal.ts';
import type { TickCommit } from './tick-commit.ts';

/** A disk is nearly full if it has room for fewer segments than this. */
const MIN_FREE_SEGMENTS = 2;

export class Reclaimer {
  /** For each log that keeps dropped entries for its readers (kept-history.ts), the function that gives them up. */
  readonly keepers = new Set<() => void>();
  readonly #journal: Journal;
  readonly #commit: TickCommit;
  readonly #directory: string;
  #isDue = false;
  #isMeasuring = false;

  constructor(journal: Journal, commit: TickCommit, directory: string) {
    this.#journal = journal;
    this.#commit = commit;
    this.#directory = resolve(directory);
  }

  /** Call this after entries were dropped. Measures the free space in the background, and acts on the result. */
  dropped(): void {
    this.#isDue = true;
    if (!this.#isMeasuring) void this.#measure();
  }

  /** Drops all that is kept only for readers. Call this when the disk has no room. */
  endHolds(): void {
    for (const giveUp of this.keepers) giveUp();
  }

  async #measure(): Promise<void> {
    this.#isMeasuring = true;
    while (this.#isDue) {
      this.#isDue = false;
      const free = await freeBytes(this.#directory);
      if (free === null || this.#commit.refusal !== null) break;
      if (free >= MIN_FREE_SEGMENTS * this.#journal.stats().segmentBytes) continue;
      this.endHolds();
      this.#journal.reclaim();
    }
    this.#isMeasuring = false;
  }
}
