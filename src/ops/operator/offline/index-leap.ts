/**
 * Keeps log indexes unique after a restore: a cluster that is made from a backup or from surviving disks lacks the end of
 * the old history. Indexes from that end live on in other programs: as fences, versions and positions of feeds. So the new
 * cluster must never give them out again.
 */
import type { Batch, Index } from '../../../core/types.ts';
import { encodeNoopBatch } from '../../../wire/batch/batch.ts';

const MIN_LEAP = 2 ** 32 - 1;
/** Two years. A wrong clock must not use up the indexes: a session is named by one, in 48 bits. */
const MAX_LEAP = 2 ** 46;
const ENTRIES_PER_MILLI = 1000;

/**
 * How many indexes to leave out after the last entry that survives: a million for each second since it was written. So a
 * second restore from the same backup begins above the first one, too.
 */
export const indexLeap = (writtenMillis: number, nowMillis: number): number =>
  Math.min(MAX_LEAP, MIN_LEAP + ENTRIES_PER_MILLI * Math.max(0, nowMillis - writtenMillis));

/** The most entries that one batch can count. */
const MAX_COUNT = 2 ** 32 - 1;

/** No-ops that use up the indexes from `place` through `end`. */
export function* leapBatches(
  place: Pick<Batch, 'term' | 'firstIndex' | 'timestampMillis'>,
  end: Index,
): Generator<Batch, void> {
  for (let { firstIndex } = place; firstIndex <= end; firstIndex += MAX_COUNT)
    yield encodeNoopBatch({ ...place, firstIndex }, Math.min(MAX_COUNT, end - firstIndex + 1));
}
