/**
 * Keeps a snapshot that is too large from filling the disk for good. Segments are freed oldest first, so its space comes back
 * only when all that is older has been copied behind it. It must therefore give up while there is room for copying.
 */
import { statfs } from 'node:fs/promises';
import { resolve } from 'node:path';
import { ScriptoriumError } from '../base/errors.ts';
import type { Journal } from './journal.ts';

const SEGMENTS_FOR_COPYING = 2;

export class SnapshotHeadroom {
  readonly #journal: Journal;
  readonly #directory: string;
  #wasShort = false;

  constructor(journal: Journal, directory: string) {
    this.#journal = journal;
    this.#directory = resolve(directory);
  }

  /** The last process may have ended while it was copying, when it had only a little of the space back. */
  async resume(): Promise<void> {
    if (await this.#hasLessThan(2 * SEGMENTS_FOR_COPYING)) this.#journal.reclaim();
  }

  /** False also if the file system does not tell. */
  async #hasLessThan(segments: number): Promise<boolean> {
    const disk = await statfs(this.#directory).catch(() => null);
    if (disk === null || disk.blocks === 0) return false;
    const { segmentBytes, freeSegments } = this.#journal.stats();
    // Only root may use the blocks that a file system keeps back.
    const freeBytes = (process.geteuid?.() === 0 ? disk.bfree : disk.bavail) * disk.bsize;
    return freeBytes / segmentBytes + freeSegments < segments;
  }

  /**
   * Throws NO_SPACE if a snapshot that has written so much must give up. A small one may use the last room, because it is
   * the way to free more. Attempts that follow a refusal may not.
   */
  async check(writtenBytes: number): Promise<void> {
    if (writtenBytes <= (this.#wasShort ? 0 : this.#journal.stats().segmentBytes)) return;
    this.#wasShort = await this.#hasLessThan(SEGMENTS_FOR_COPYING);
    if (!this.#wasShort) return;
    const message = `the snapshot was not saved: after ${writtenBytes} bytes, ${this.#directory} is nearly full; free space`;
    throw new ScriptoriumError('NO_SPACE', message, { outcome: 'not-executed' });
  }
}
