/**
 * Keeps log indexes unique after a restore. A cluster that is made from a backup or from surviving disks lacks the end
 * of the old history. Other programs may still hold indexes from that lost part, as fences, versions or positions in a
 * change feed. The new cluster must never reuse these indexes, so its log jumps far ahead by appending no-op entries.
 */
import { random } from '../../../base/random.ts';
import type { Batch, Index, RestoreMark } from '../../../core/types.ts';
import { type BatchPlace, encodeNoopBatch, encodeRestoreMark } from '../../../wire/batch/batch.ts';

export const MIN_JUMP = 2 ** 32 - 1;
/**
 * The jump for about two years. The limit keeps a wrong clock from using up the indexes, which must fit in 48 bits
 * because they also serve as session ids.
 */
const MAX_JUMP = 2 ** 46;
const ENTRIES_PER_MILLI = 1000;
const SCATTER = 2 ** 31;

/**
 * Returns how many indexes to leave out after the last surviving entry, which was written at `writtenMillis`.
 *
 * The jump grows by a million for each second since then. So a later restore from the same backup also starts above the
 * indexes that an earlier restore has used. That does not work if the clock is behind the log or too far ahead, or if
 * the log has no time yet. In those cases a random offset keeps two restores apart.
 */
export function indexJump(writtenMillis: number, nowMillis: number): number {
  const scattered = (jump: number): number => jump + Math.floor(random() * SCATTER);
  if (writtenMillis === 0 || nowMillis < writtenMillis) return scattered(MIN_JUMP);
  const jump = MIN_JUMP + SCATTER + ENTRIES_PER_MILLI * (nowMillis - writtenMillis);
  return jump <= MAX_JUMP ? jump : scattered(MAX_JUMP);
}

/** The most entries that one batch of no-ops can stand for. */
const MAX_COUNT = 2 ** 32 - 1;

/**
 * Yields no-op batches that use up the indexes from `place` through `end`. The entry at `end` is the restore mark,
 * which notifies the state machine of the restore.
 */
export function* jumpBatches(place: BatchPlace, end: Index, mark: RestoreMark): Generator<Batch, void> {
  for (let { firstIndex } = place; firstIndex < end; firstIndex += MAX_COUNT)
    yield encodeNoopBatch({ ...place, firstIndex }, Math.min(MAX_COUNT, end - firstIndex));
  yield encodeRestoreMark({ ...place, firstIndex: end }, mark);
}
