/**
 * Tracks the `SnapshotBase` of a state while batches are applied to it. The base is what a snapshot of that state
 * would record: its last entry, that entry's timestamp, and the cluster configuration.
 */
import type { SnapshotBase } from '../../../core/types.ts';
import type { MachineBatch } from '../../machine/tasks.ts';

type Place = Pick<MachineBatch, 'firstIndex' | 'count' | 'term' | 'timestampMillis' | 'configuration'>;

/** Returns the base of a state that has just applied `batch`. `before` is its previous base, or null if it had none. */
export function baseAfter(batch: Place, before: SnapshotBase | null): SnapshotBase {
  const { firstIndex, count, term, timestampMillis } = batch;
  const logged =
    batch.configuration === undefined
      ? before?.configuration
      : { id: { index: firstIndex, term }, configuration: batch.configuration };
  // The first entry of every log is a configuration, so a valid log never needs this empty fallback.
  const configuration = logged ?? { id: { index: firstIndex, term }, configuration: { scribes: [] } };
  return { id: { index: firstIndex + count - 1, term }, timestampMillis, configuration };
}
