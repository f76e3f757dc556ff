/**
 * The history of a cluster: a snapshot and the log entries after it. The interface hides whether they are read from a
 * running cluster, a stopped scribe's directory or an archive.
 */
import type { Batch } from '../../../core/types.ts';
import type { SnapshotSource } from '../../../wire/checked-blocks.ts';

export interface History {
  /** The snapshot from which the history starts; null if the history starts with the first entry of the log. */
  readonly start: SnapshotSource | null;
  /** Reads the log entries after `start`, in order. */
  batches(): AsyncIterable<Batch>;
}
