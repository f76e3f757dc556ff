/** Checks that the batches of a message follow each other: indexes without gaps, terms that never decrease (N20). */
import { type Batch, type EntryId, lastIndex } from '../../core/types.ts';
import { badFrame } from '../byte-reader.ts';

/** Throws BAD_FRAME if `batches` do not directly follow log entry `prev`. If `prev` is null, any index may be first. */
export function checkAdjacent(prev: EntryId | null, batches: readonly Batch[]): EntryId {
  let end = prev;
  for (const batch of batches) {
    if (end !== null && batch.firstIndex !== end.index + 1) throw badFrame('batches that do not follow each other');
    if (end !== null && batch.term < end.term) throw badFrame('batches whose terms go back');
    end = { index: lastIndex(batch), term: batch.term };
  }
  return end ?? { index: 0, term: 0 };
}
