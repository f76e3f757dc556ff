/** Compares the figures of a tuning with those of the disk alone, and says where they disagree. */
import { formatMicros } from '../../base/format.ts';
import { isSameLoad } from './load-choice.ts';
import type { TuneReport } from './tune.ts';

/** Two times disagree if one is more than so many times the other. */
const DISAGREEMENT = 2;

/** One sentence, or none if the disk was not measured. */
export function diskInWords({
  diskAlone: { before, after },
  points,
}: Pick<TuneReport, 'diskAlone' | 'points'>): string[] {
  if (before === null) return [];
  const [first, last] = [before.latencyMicros.p50, (after ?? before).latencyMicros.p50];
  const alone = `${before.measuredWith} needs ${formatMicros(first)} for a durable write to this disk`;
  if (Math.max(first, last) > DISAGREEMENT * Math.min(first, last))
    return [
      `${alone}, but ${formatMicros(last)} afterwards. The disk is shared or throttled, so the figures may not last.`,
    ];
  const single = points.find((point) => isSameLoad(point, { outstanding: 1, batch: 1 }))?.latencyMicros.p50;
  if (single === undefined) return [`${alone}.`];
  if (first > DISAGREEMENT * single)
    return [
      `${alone}, but a single call took only ${formatMicros(single)}. The two disagree: probe-disk compares the ways to write.`,
    ];
  return [`${alone}; a single call takes ${(single / first).toFixed(1)} times as long.`];
}
