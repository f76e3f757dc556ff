/**
 * Rules of the health checker (checker.ts) for the scribes' disks: their speed, their durability and their free space.
 */
import type { Alarm } from '../../../base/alarms/alarms.ts';
import { formatBytes, formatMicros } from '../../../base/format.ts';
import { median } from '../../../base/statistics.ts';
import type { ScribeStatus } from '../../../net/status/status.ts';
import { about, type ClusterFacts, scribesIn } from './facts.ts';
import { alarm } from './kinds.ts';

/**
 * A disk is slow if a small write takes at least this long. Clients notice such a delay, and even a rotating disk needs
 * only about 10 ms.
 */
const SLOW_MICROS = 50_000;
/** A disk is also slow if it takes `SLOW_RATIO` times as long as the others, and at least `SLOWER_MICROS` longer. */
const SLOW_RATIO = 5;
const SLOWER_MICROS = 20_000;
/** A write that takes this long counts as a hang. Such writes also delay elections. */
const HANG_MICROS = 1_000_000;
/**
 * A scribe reports the p99 of its write times for each interval of 2 s. Its disk also counts as slow if that p99
 * reached `HANG_MICROS` in at least `HANGS` of the last `RECENT_INTERVALS` intervals.
 */
const HANGS = 5;
const RECENT_INTERVALS = 30;
/** Less free space than this raises a warning. */
const LITTLE_BYTES = 1024 ** 3;

/** Returns the message for an alarm if the scribe's disk is slow; otherwise null. */
function whySlow({ diskTimes = new Map() }: ClusterFacts, { scribeId, history }: ScribeStatus): string | null {
  const hangs = history.activity.p99Micros.slice(-RECENT_INTERVALS).filter((micros) => micros >= HANG_MICROS).length;
  if (hangs >= HANGS) return `it hung for more than a second ${hangs} times in the last minute`;
  const own = diskTimes.get(scribeId)?.p50Micros;
  if (own === undefined) return null;
  const typical = median([...diskTimes].flatMap(([id, { p50Micros }]) => (id === scribeId ? [] : p50Micros)));
  const isSlower = typical !== null && own > SLOW_RATIO * typical && own > typical + SLOWER_MICROS;
  if (own < SLOW_MICROS && !isSlower) return null;
  return `a small write takes ${formatMicros(own)}${typical === null ? '' : `, but on the other disks ${formatMicros(typical)}`}`;
}

export function checkDisks(facts: ClusterFacts): readonly Alarm[] {
  return scribesIn(facts).flatMap((scribe) => {
    const found: Alarm[] = [];
    const disk = { ...about(scribe), subject: `disk of scribe ${scribe.scribeId}` };
    const slow = whySlow(facts, scribe);
    if (slow !== null) found.push(alarm('slow-disk', { ...disk, state: 'slow', message: slow }));
    if (scribe.durabilityWarning !== null)
      found.push(alarm('unsynced-disk', { ...disk, message: scribe.durabilityWarning }));
    if (scribe.shortage === 'NO_SPACE')
      found.push(alarm('full-disk', { ...disk, state: 'no space', message: 'there is no room for the next log file' }));
    // A scribe raises the alarm for a full quota itself.
    else if (scribe.noSpace && scribe.shortage !== 'QUOTA')
      found.push(
        alarm('idle-scribe', { ...about(scribe), state: 'no files', message: 'it cannot open the next log file' }),
      );
    else if (scribe.freeBytes !== null && scribe.freeBytes < LITTLE_BYTES)
      found.push(alarm('little-space', { ...disk, message: `${formatBytes(scribe.freeBytes)} are free` }));
    return found;
  });
}

/** Returns the ids of the scribes that have answered, but for which there is no measurement of the disk's speed. */
export const unmeasuredDisks = (facts: ClusterFacts): readonly string[] =>
  scribesIn(facts).flatMap((scribe) => (facts.diskTimes?.has(scribe.scribeId) ? [] : scribe.scribeId));
