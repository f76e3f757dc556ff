/**
 * Rules of the health checker (checker.ts) for snapshots: whether they are taken in time, and whether each scribe has
 * intact copies of its snapshots, bundles and data blobs.
 */

import { type Alarm, CLUSTER } from '../../../base/alarms/alarms.ts';
import { formatBytes, formatCounted } from '../../../base/format.ts';
import { median } from '../../../base/statistics.ts';
import type { ObjectsStatus, ScribeStatus, WorkerStatus } from '../../../net/status/status.ts';
import { about, type ClusterFacts, leaderIn, scribesIn } from './facts.ts';
import { alarm } from './kinds.ts';

/**
 * A snapshot is due when the log since the last snapshot reaches a configured size. The log keeps growing while the
 * snapshot is taken, so the alarm leaves a margin. A snapshot is overdue only when the log exceeds both `OVERDUE_RATIO`
 * times that size, and that size plus `OVERDUE_BYTES`.
 */
const OVERDUE_RATIO = 2;
const OVERDUE_BYTES = 16 * 1024 ** 2;

/**
 * Checks that snapshots succeed and are not overdue. Of the workers, only the leader is checked. A former leader takes
 * no more snapshots, so its last error would never clear.
 */
function checkTaking({ snapshots }: WorkerStatus, scribes: readonly ScribeStatus[]): readonly Alarm[] {
  const { failures, lastError, logBytes: bound } = snapshots;
  const found: Alarm[] = [];
  if (lastError !== null) {
    const message = `${failures === 1 ? 'the last snapshot' : `the last ${failures} snapshots`} failed`;
    found.push(alarm('failing-snapshots', { subject: CLUSTER, message, detail: lastError }));
  }
  const sizes = scribes.flatMap((scribe) => (scribe.state === 'ok' ? scribe.logBytesSinceSnapshot : []));
  if (bound === null || sizes.length === 0) return found;
  // Use the median, because one scribe's figure can be wrong in either direction. A scribe that is missing the newest
  // snapshot reports too much log, and a scribe that lags reports too little.
  const bytes = median(sizes) ?? 0;
  if (bytes > Math.max(OVERDUE_RATIO * bound, bound + OVERDUE_BYTES)) {
    const message = `the log has grown by ${formatBytes(bytes)} since the last snapshot; a snapshot was due after ${formatBytes(bound)}`;
    found.push(alarm('overdue-snapshot', { subject: CLUSTER, message }));
  }
  return found;
}

const describe = (objects: ObjectsStatus['damaged']): string =>
  objects
    .map(({ id, kind, index }) => (index === null ? `${kind} ${id.slice(0, 6)}` : `the ${kind} at entry ${index}`))
    .join(', ');

const dataBlobs = (count: number): string => formatCounted(count, 'data blob');

function checkMissing(scribe: ScribeStatus): readonly Alarm[] {
  const { objects, dataBlobs: blobs } = scribe;
  const missing = [describe(objects.missing), blobs.missing > 0 ? dataBlobs(blobs.missing) : ''].filter(
    (text) => text !== '',
  );
  if (missing.length === 0) return [];
  const detail = objects.lastError ?? blobs.lastError;
  const message = `it is missing ${missing.join(', and ')}`;
  return [alarm('missing-object', { ...about(scribe), message, ...(detail !== null && { detail }) })];
}

/** Checks a scribe's snapshots and bundles, which its status calls objects. */
function checkObjects(scribe: ScribeStatus): readonly Alarm[] {
  const { damaged, lastError } = scribe.objects;
  const why = lastError === null ? {} : { detail: lastError };
  if (damaged.length === 0) return [];
  const message = `its disk cannot read ${describe(damaged)}`;
  return [alarm('damaged-object', { ...about(scribe), state: 'damaged', message, ...why })];
}

function checkDataBlobs(scribe: ScribeStatus): readonly Alarm[] {
  const { damaged, isFull, bytes, lastError } = scribe.dataBlobs;
  const why = lastError === null ? {} : { detail: lastError };
  const found: Alarm[] = [];
  if (damaged > 0) {
    const message = `its disk cannot read parts of ${dataBlobs(damaged)}`;
    found.push(alarm('damaged-data-blob', { ...about(scribe), state: 'damaged', message, ...why }));
  }
  if (isFull)
    found.push(
      alarm('full-of-data-blobs', {
        ...about(scribe),
        message: `it has no room for more than ${formatBytes(bytes)} of data blobs`,
      }),
    );
  return found;
}

export function checkSnapshots(facts: ClusterFacts): readonly Alarm[] {
  const leader = leaderIn(facts);
  const scribes = scribesIn(facts);
  return [
    ...(leader === null ? [] : checkTaking(leader, scribes)),
    ...scribes.flatMap(checkObjects),
    ...scribes.flatMap(checkDataBlobs),
    ...scribes.flatMap(checkMissing),
  ];
}
