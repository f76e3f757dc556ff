/**
 * Keeps log indexes unique after a restore: a cluster that is made from a backup or from surviving disks lacks the end of
 * the old history. Indexes from that end live on in other programs: as fences, versions and positions of feeds. So the new
 * cluster must never give them out again.
 */
import { random } from '../../../base/random.ts';
import type { Batch, Index, RestoreMark } from '../../../core/types.ts';
import { type BatchPlace, encodeNoopBatch, encodeRestoreMark } from '../../../wire/batch/batch.ts';

export const MIN_JUMP = 2 ** 32 - 1;
/** Two years. A wrong clock must not use up the indexes: a session is named by one, in 48 bits. */
const MAX_JUMP = 2 ** 46;
const ENTRIES_PER_MILLI = 1000;
const SCATTER = 2 ** 31;

/**
 * How many indexes to leave out after the last entry that survives: a million for each second since it was written. So a
 * second restore from the same backup begins above the first one, too. Where the clock cannot keep two restores apart, because
 * it is behind the log or too far ahead, or the log has no time yet, a random offset does.
 */
export function indexJump(writtenMillis: number, nowMillis: number): number {
  const scattered = (jump: number): number => jump + Math.floor(random() * SCATTER);
  if (writtenMillis === 0 || nowMillis < writtenMillis) return scattered(MIN_JUMP);
  const jump = MIN_JUMP + SCATTER + ENTRIES_PER_MILLI * (nowMillis - writtenMillis);
  return jump <= MAX_JUMP ? jump : scattered(MAX_JUMP);
}

/** The most entries that one batch can count. */
const MAX_COUNT = 2 ** 32 - 1;

/** No-ops that use up the indexes from `place` through `end`. The last one is the mark, which tells the state machine. */
export function* jumpBatches(place: BatchPlace, end: Index, mark: RestoreMark): Generator<Batch, void> {
  for (let { firstIndex } = place; firstIndex < end; firstIndex += MAX_COUNT)
    yield encodeNoopBatch({ ...place, firstIndex }, Math.min(MAX_COUNT, end - firstIndex));
  yield encodeRestoreMark({ ...place, firstIndex: end }, mark);
}
