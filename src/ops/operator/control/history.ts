/** What has happened in a cluster, wherever it is read from. */
import type { Batch } from '../../../core/types.ts';
import type { SnapshotSource } from '../../../wire/checked-blocks.ts';

export interface History {
  /** Null if the log has its first entry. */
  readonly start: SnapshotSource | null;
  /** Reads the log entries after `start`, in order. */
  batches(): AsyncIterable<Batch>;
}
