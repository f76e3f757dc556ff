/** Health rules: how fast and how safe the disks of the scribes are, and how much room they have. */
import type { Alarm } from '../../../base/alarms/alarms.ts';
import { formatBytes, formatMicros } from '../../../base/format.ts';
import { median } from '../../../base/statistics.ts';
import type { ScribeStatus } from '../../../net/status/status.ts';
import { about, type ClusterFacts, scribesIn } from './facts.ts';
import { alarm } from './kinds.ts';

/** Above this, clients notice each write. A rotating disk needs a fifth of it. */
const SLOW_MICROS = 50_000;
/** A disk is also slow if it takes this many times as long as the others, and this much longer. */
const SLOW_RATIO = 5;
const SLOWER_MICROS = 20_000;
/** Writes that take so long delay elections too. */
const HANG_MICROS = 1_000_000;
/** The disk hangs if this many of the last intervals had such a write. */
const HANGS = 5;
const RECENT_INTERVALS = 30;
const LITTLE_BYTES = 1024 ** 3;

function whySlow({ diskTimes = new Map() }: ClusterFacts, { scribeId, history }: ScribeStatus): string | null {
  const hangs = history.activity.p99Micros.slice(-RECENT_INTERVALS).filter((micros) => micros >= HANG_MICROS).length;
  if (hangs >= HANGS) return `it hung for more than a second ${hangs} times in the last minute`;
  const own = diskTimes.get(scribeId)?.p50Micros;
  if (own === undefined) return null;
  const typical = median([...diskTimes].flatMap(([id, { p50Micros }]) => (id === scribeId ? [] : p50Micros)));
  const isSlower = typical !== null && own > SLOW_RATIO * typical && own > typical + SLOWER_MICROS;
  if (own < SLOW_MICROS && !isSlower) return null;
  return `a small write takes ${formatMicros(own)}${typical === null ? '' : `, on the others ${formatMicros(typical)}`}`;
}

export function checkDisks(facts: ClusterFacts): readonly Alarm[] {
  return scribesIn(facts).flatMap((it) => {
    const found: Alarm[] = [];
    const disk = { ...about(it), subject: `disk of scribe ${it.scribeId}` };
    const slow = whySlow(facts, it);
    if (slow !== null) found.push(alarm('slow-disk', { ...disk, state: 'slow', message: slow }));
    if (it.durabilityWarning !== null) found.push(alarm('unsynced-disk', { ...disk, message: it.durabilityWarning }));
    if (it.shortage === 'NO_SPACE')
      found.push(alarm('full-disk', { ...disk, state: 'no space', message: 'there is no room for the next log file' }));
    else if (it.noSpace)
      found.push(
        alarm('idle-scribe', { ...about(it), state: 'no files', message: 'it cannot open the next log file' }),
      );
    else if (it.freeBytes !== null && it.freeBytes < LITTLE_BYTES)
      found.push(alarm('little-space', { ...disk, message: `${formatBytes(it.freeBytes)} are free` }));
    return found;
  });
}

/** Names of the scribes of whose disks nothing can be said. */
export const unmeasuredDisks = (facts: ClusterFacts): readonly string[] =>
  scribesIn(facts).flatMap((it) => (facts.diskTimes?.has(it.scribeId) ? [] : it.scribeId));
