/** Follows what a snapshot must say about the log that it replaces. */
import type { SnapshotBase } from '../../../core/types.ts';
import type { MachineBatch } from '../../machine/tasks.ts';

type Place = Pick<MachineBatch, 'firstIndex' | 'count' | 'term' | 'timestampMillis' | 'configuration'>;

/** What a state stands for after `batch`. `before`: what it stood for until then; null before the first entry. */
export function baseAfter(batch: Place, before: SnapshotBase | null): SnapshotBase {
  const { firstIndex, count, term, timestampMillis } = batch;
  const logged =
    batch.configuration === undefined
      ? before?.configuration
      : { id: { index: firstIndex, term }, configuration: batch.configuration };
  // The first entry of every log is a configuration.
  const configuration = logged ?? { id: { index: firstIndex, term }, configuration: { scribes: [] } };
  return { id: { index: firstIndex + count - 1, term }, timestampMillis, configuration };
}
