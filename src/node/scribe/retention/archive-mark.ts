/**
 * Tracks up to which log index the archive is complete. A scribe keeps the entries and data blobs that the archive
 * still lacks. Only the leader talks to the archive, so the scribe relies on the leader's reports. The index is not
 * stored: after a restart, nothing counts as archived until the next report, which errs on the side of keeping data.
 */

import type { Configuration, Index } from '../../../core/types.ts';
import type { ArchiveReport } from '../../../wire/blob-protocol.ts';
import type { Unarchived } from './plan.ts';

const DEFAULT_MAX_UNARCHIVED_BYTES = 16 * 1024 ** 3;

export class ArchiveMark implements Unarchived {
  readonly maxUnarchivedBytes: number;
  readonly #configuration: () => Configuration;
  #report: ArchiveReport | null = null;

  constructor(configuration: () => Configuration, maxUnarchivedBytes = DEFAULT_MAX_UNARCHIVED_BYTES) {
    this.#configuration = configuration;
    this.maxUnarchivedBytes = maxUnarchivedBytes;
  }

  /** The last entry that the archive has. Infinite if the cluster has no archive, so that nothing waits for one. */
  get archived(): Index {
    const { archive } = this.#configuration();
    if (archive === undefined) return Number.POSITIVE_INFINITY;
    return this.#report?.url === archive.url ? this.#report.index : 0;
  }

  /** Records the leader's report. It replaces even a higher index, because the archive may have lost objects. */
  hear(report: ArchiveReport): void {
    this.#report = report;
  }
}
