/** Finds the orders to skip an entry that stand after the end of a restored log. Without them it would end the state machines again. */

import { isScriptoriumError } from '../../../base/errors.ts';
import type { Index } from '../../../core/types.ts';
import type { Archive } from '../../archive/archive.ts';
import { coverAfter, type Listing } from '../../archive/plan/spans.ts';
import { orFault, readAhead } from './reading.ts';

/**
 * The entries up to `index` that later ones skip. Nobody gets past such an entry before the order, so the search ends at the
 * next snapshot. An order that cannot be read does no harm: the new cluster stops before the entry, and asks for `skip`.
 */
export async function lateSkips(
  archive: Archive,
  { segments, snapshots }: Listing,
  index: Index,
  progress: (share: number) => void,
  signal?: AbortSignal,
): Promise<Index[]> {
  const end = snapshots.find((name) => name.index >= index)?.index ?? Number.POSITIVE_INFINITY;
  // The segment after a snapshot is read too: an entry is skipped from its order on, which may follow the snapshot.
  const names = coverAfter(segments, index).filter(({ firstIndex }) => firstIndex <= end + 1);
  const skipped = new Set<Index>();
  let done = 0;
  for await (const [, segment] of readAhead(names, (name) => orFault(archive.getSegment(name, signal)))) {
    progress(++done / names.length);
    if (isScriptoriumError(segment)) continue;
    for (const batch of segment.batches)
      if (batch.skipped !== undefined && batch.skipped <= index && batch.firstIndex > index) skipped.add(batch.skipped);
  }
  return [...skipped];
}
