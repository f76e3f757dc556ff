/** Retention. What a log has too much: records beyond its retention, and dropped ones at the start of its first extent. */
import type { Trim } from '../../format/plans.ts';
import type { LogIdentity } from '../../format/tiers.ts';
import type { Records } from '../records.ts';

/** Null if there is nothing to drop. */
export function trimOf(identity: LogIdentity, records: Records, nowMillis: number): Trim | null {
  const { retention, extents } = records;
  const beforeMillis = Math.max(0, nowMillis - (retention.maxAgeMillis ?? nowMillis));
  const size = boundaryBySize(records);
  const firstIndex = Math.max(records.firstIndex, size.index, beforeMillis > 0 ? records.indexSince(beforeMillis) : 0);
  const position = records.positionOf(firstIndex);
  const lastIndex = records.nextIndex - 1;
  const found = position < extents.length ? records.ownPartOf(position) : null;
  const excessBytes = found?.firstIndex === size.index && size.index < lastIndex ? size.excessBytes : 0;
  const mustRead =
    found !== null && (found.firstIndex < firstIndex || found.oldestMillis < beforeMillis || excessBytes > 0);
  if (!mustRead && firstIndex === records.firstIndex) return null;
  return { ...identity, retention, firstIndex, extent: mustRead ? found : null, beforeMillis, excessBytes, lastIndex };
}

/** When the oldest record gets too old. */
export function dueMillisOf({ retention, extents, tail }: Records): number {
  if (retention.maxAgeMillis === undefined) return Number.POSITIVE_INFINITY;
  return (extents.length > 0 ? extents.at(0) : tail).oldestMillis + retention.maxAgeMillis + 1;
}

/** All before `index` is too much, and `excessBytes` of the extent that begins there. */
function boundaryBySize(records: Records): { readonly index: number; readonly excessBytes: number } {
  const { extents, tail } = records;
  let excessBytes = records.byteLength - (records.retention.maxBytes ?? Number.POSITIVE_INFINITY);
  if (excessBytes <= 0) return NO_EXCESS;
  // Bytes of another log must not push out records of this one. Such an extent is repacked first.
  for (let position = 0; position < extents.length; position++) if (records.hasForeignEnd(position)) return NO_EXCESS;
  for (let position = 0; position < extents.length; position++) {
    const { firstIndex, count, bytes } = extents.at(position);
    if (excessBytes < bytes || firstIndex + count === records.nextIndex) return { index: firstIndex, excessBytes };
    excessBytes -= bytes;
  }
  return { index: Math.min(tail.indexAfter(excessBytes), records.nextIndex - 1), excessBytes: 0 };
}

const NO_EXCESS = { index: 0, excessBytes: 0 };
