/**
 * Prevents an oversized snapshot of an embedded log from filling the disk permanently. The snapshot is written into the
 * journal, which frees its segments oldest first. To get the space of an abandoned snapshot back, the journal must
 * first free all older segments, by copying the entries that are still needed to new segments. That copying needs free
 * space, so a snapshot that does not fit must be abandoned before the disk is completely full.
 */
import { statfs } from 'node:fs/promises';
import { resolve } from 'node:path';
import { ScriptoriumError } from '../base/errors.ts';
import type { Journal } from './journal.ts';

/** The free space, in journal segments, that a snapshot must leave for that copying. */
const SEGMENTS_FOR_COPYING = 2;

export class SnapshotHeadroom {
  readonly #journal: Journal;
  readonly #directory: string;
  /** True if the last check of the disk found too little space. */
  #wasShort = false;

  constructor(journal: Journal, directory: string) {
    this.#journal = journal;
    this.#directory = resolve(directory);
  }

  /**
   * Starts a journal compaction if space is short. Call this after opening the journal, because the previous process
   * may have exited before it had reclaimed the space of an abandoned snapshot.
   */
  async resume(): Promise<void> {
    if (await this.#hasLessThan(2 * SEGMENTS_FOR_COPYING)) this.#journal.reclaim();
  }

  /** Returns true if there is room for fewer than `segments` segments. Returns false if the free space is unknown. */
  async #hasLessThan(segments: number): Promise<boolean> {
    const disk = await statfs(this.#directory).catch(() => null);
    if (disk === null || disk.blocks === 0) return false;
    const { segmentBytes, freeSegments } = this.#journal.stats();
    // `bfree` includes the blocks that the file system reserves for root, and `bavail` does not.
    const freeBytes = (process.geteuid?.() === 0 ? disk.bfree : disk.bavail) * disk.bsize;
    return freeBytes / segmentBytes + freeSegments < segments;
  }

  /**
   * Throws NO_SPACE if a snapshot that has written `writtenBytes` so far must be abandoned.
   *
   * A snapshot that is no larger than one segment is normally not checked. Saving a snapshot is how the user frees
   * space, so a small one must succeed even on a nearly full disk. But once a snapshot has been refused, every batch
   * after a snapshot's first batch is checked, until there is enough space again.
   */
  async check(writtenBytes: number): Promise<void> {
    if (writtenBytes <= (this.#wasShort ? 0 : this.#journal.stats().segmentBytes)) return;
    this.#wasShort = await this.#hasLessThan(SEGMENTS_FOR_COPYING);
    if (!this.#wasShort) return;
    const message =
      `the snapshot was not saved: after ${writtenBytes} bytes, ` +
      `${this.#directory} is nearly full; free some disk space`;
    throw new ScriptoriumError('NO_SPACE', message, { outcome: 'not-executed' });
  }
}
