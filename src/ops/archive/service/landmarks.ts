/** A few objects by whose absence the archiver notices that its store was emptied, or put back to an older copy. */
import type { Archive } from '../archive.ts';
import type { End } from './end.ts';

export class Landmarks {
  /** What a restore to the end begins with. Retention never deletes it. */
  #first: string | null;
  #last: string | null;
  /** The last object at the time of the previous look. One that was put since may have been put after the loss. */
  #lastBefore: string | null;

  constructor(keys: End['keys']) {
    this.#first = keys?.first ?? null;
    this.#last = this.#lastBefore = keys?.last ?? null;
  }

  putSegment(key: string): void {
    this.#first ??= key;
    this.#lastBefore ??= key;
    this.#last = key;
  }

  /** It replaces the segments before it, which retention may then delete. */
  putSnapshot(key: string, isAtEnd: boolean): void {
    this.#first = key;
    if (isAtEnd) this.#last = key;
  }

  /** The key of one that is gone, or null. Rejects if the store fails. */
  async missing(archive: Pick<Archive, 'has'>, signal: AbortSignal): Promise<string | null> {
    const last = this.#last;
    for (const key of new Set([this.#first, this.#lastBefore]))
      if (key !== null && !(await archive.has(key, signal))) return key;
    this.#lastBefore = last;
    return null;
  }
}
