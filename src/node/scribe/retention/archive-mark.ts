/**
 * Tracks, on a scribe, up to which log index the archive is complete. The scribe must keep the entries and data blobs
 * that are not archived yet. Only the leader talks to the archive, so the scribe relies on the leader's reports. The
 * index is not saved to disk. After a restart, nothing counts as archived until the next report, so the scribe errs on
 * the side of keeping data.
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

  /** The index of the last archived entry. Infinite if the cluster has no archive, so that no data is kept for it. */
  get archived(): Index {
    const { archive } = this.#configuration();
    if (archive === undefined) return Number.POSITIVE_INFINITY;
    return this.#report?.url === archive.url ? this.#report.index : 0;
  }

  /** Stores the leader's report. Its index may be lower than in the last report, if the archive has lost objects. */
  hear(report: ArchiveReport): void {
    this.#report = report;
  }
}
