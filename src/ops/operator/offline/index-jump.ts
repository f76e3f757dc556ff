/**
 * Keeps log indexes unique after a restore. A cluster that is made from a backup or from surviving disks is missing the
 * end of the old log. Other programs may still use indexes from that lost part, as fencing tokens, versions or
 * positions in a change feed. The new cluster must never reuse these indexes, so its log jumps far ahead with no-ops.
 */
import { random } from '../../../base/random.ts';
import type { Batch, Index, RestoreMark } from '../../../core/types.ts';
import { type BatchPlace, encodeNoopBatch, encodeRestoreMark } from '../../../wire/batch/batch.ts';

export const MIN_JUMP = 2 ** 32 - 1;
/**
 * The largest jump, which is reached when a backup is about two years old. The limit keeps a wrong clock from using up
 * the indexes, which must fit in 48 bits because they also serve as session ids.
 */
const MAX_JUMP = 2 ** 46;
const ENTRIES_PER_MILLI = 1000;
const SCATTER = 2 ** 31;

/**
 * Returns how many indexes to skip after the last surviving entry, which was written at `writtenMillis`.
 *
 * The same backup may be restored twice, and the second cluster must not reuse the indexes of the first. So the jump
 * grows by a million for each second since `writtenMillis`. A restore one minute later then jumps 60 million further.
 * That is beyond the first cluster's log, as long as that cluster has averaged fewer than a million entries per second.
 *
 * The time is of no use if the clock is behind `writtenMillis`, or if the log has no timestamp yet. The result is then
 * MIN_JUMP plus a random offset. Likewise, a jump above MAX_JUMP is replaced by MAX_JUMP plus a random offset.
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
