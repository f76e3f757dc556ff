/** What a worker reports of the archive. */
import type { ArchiveSetting } from '../../core/types.ts';

/** How far the leader has come with the archive. */
export interface ArchiveProgress {
  /** The archive can be restored up to this entry; null until this leader has found that out. */
  readonly index: number | null;
  /** Age of the oldest committed entry that is not archived, in milliseconds; 0 if there is none. */
  readonly lagMillis: number;
  /** The last entry that the newest snapshot in the archive covers; 0 without one. */
  readonly snapshotIndex: number;
  /** Entries that were dropped before they were archived, and that no restore can end at. The last 16 of the last day. */
  readonly gaps: readonly { readonly from: number; readonly to: number }[];
  /** What keeps failing; null if nothing does. */
  readonly lastError: string | null;
}

export interface ArchiveStatus {
  /** What the log says; null if it names no archive. */
  readonly setting: ArchiveSetting | null;
  /** What this worker was started with; null without `--archive`. */
  readonly wanted: ArchiveSetting | null;
  /** Why this worker, as the leader, could not write that into the log. */
  readonly refusal?: string;
  /** `missing`: the archive is encrypted, and this worker has no key or another one. `unused`: it has a key, and the archive none. */
  readonly key: 'none' | 'fits' | 'missing' | 'unused';
  /** Only at the leader. */
  readonly progress?: ArchiveProgress;
}
