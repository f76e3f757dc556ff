/**
 * Computes a `SnapshotBase`: the last entry, timestamp and cluster configuration that a snapshot of a state records.
 */
import type { SnapshotBase } from '../../../core/types.ts';
import type { MachineBatch } from '../../machine/tasks.ts';

type Place = Pick<MachineBatch, 'firstIndex' | 'count' | 'term' | 'timestampMillis' | 'configuration'>;

/** Returns the base of a state that has just applied `batch`. `before` is its earlier base; null for an empty state. */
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
