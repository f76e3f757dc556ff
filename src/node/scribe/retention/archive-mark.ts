/** How far the archive has come, as the leader has reported. It is not stored: after a restart, nothing counts as archived. */
import type { Configuration, Index } from '../../../core/types.ts';
import type { ArchiveReport } from '../../../wire/packs/protocol.ts';
import type { Unarchived } from './plan.ts';

const DEFAULT_MAX_UNARCHIVED_BYTES = 16 * 1024 ** 3;

export class ArchiveMark implements Unarchived {
  readonly maxUnarchivedBytes: number;
  readonly #configuration: () => Configuration | undefined;
  #report: ArchiveReport | null = null;

  constructor(configuration: () => Configuration | undefined, maxUnarchivedBytes = DEFAULT_MAX_UNARCHIVED_BYTES) {
    this.#configuration = configuration;
    this.maxUnarchivedBytes = maxUnarchivedBytes;
  }

  get archived(): Index {
    const archive = this.#configuration()?.archive;
    if (archive === undefined) return Number.POSITIVE_INFINITY;
    return this.#report?.url === archive.url ? this.#report.index : 0;
  }

  /** The last report counts, even a lower one: the store may have lost objects. */
  readonly hear = (report: ArchiveReport): void => {
    this.#report = report;
  };
}
