/** Health rules: whether snapshots are taken in time, and whether the scribes have their snapshots, bundles and data blobs whole. */
import { type Alarm, CLUSTER } from '../../../base/alarms/alarms.ts';
import { formatBytes, formatCount } from '../../../base/format.ts';
import { median } from '../../../base/statistics.ts';
import type { ObjectsStatus, ScribeStatus, WorkerStatus } from '../../../net/status/status.ts';
import { about, type ClusterFacts, leaderIn, scribesIn } from './facts.ts';
import { alarm } from './kinds.ts';

/** The log grows while a snapshot is made. It is overdue beyond this many times its bound, and this much more. */
const OVERDUE_RATIO = 2;
const OVERDUE_BYTES = 16 * 1024 ** 2;

/** Only the leader's attempts count: a former leader makes no further one, so its last error would stay for ever. */
function checkTaking({ snapshots }: WorkerStatus, scribes: readonly ScribeStatus[]): readonly Alarm[] {
  const { failures, lastError, logBytes: bound } = snapshots;
  const found: Alarm[] = [];
  if (lastError !== null) {
    const message = `${failures === 1 ? 'the last snapshot' : `the last ${failures} snapshots`} failed`;
    found.push(alarm('failing-snapshots', { subject: CLUSTER, message, detail: lastError }));
  }
  const sizes = scribes.flatMap((it) => (it.state === 'ok' ? it.logBytesSinceSnapshot : []));
  if (bound === null || sizes.length === 0) return found;
  // A scribe with more lacks only a copy. One with less may lag, so the middle one counts.
  const bytes = median(sizes) ?? 0;
  if (bytes > Math.max(OVERDUE_RATIO * bound, bound + OVERDUE_BYTES)) {
    const message = `${formatBytes(bytes)} of log follow the last snapshot; one was due after ${formatBytes(bound)}`;
    found.push(alarm('overdue-snapshot', { subject: CLUSTER, message }));
  }
  return found;
}

const describe = (objects: ObjectsStatus['damaged']): string =>
  objects
    .map(({ id, kind, index }) => (index === null ? `${kind} ${id.slice(0, 6)}` : `the ${kind} at entry ${index}`))
    .join(', ');

function checkObjects(it: ScribeStatus): readonly Alarm[] {
  const { damaged, missing, lastError } = it.objects;
  const why = lastError === null ? {} : { detail: lastError };
  const found: Alarm[] = [];
  if (damaged.length > 0) {
    const message = `its disk cannot read ${describe(damaged)}`;
    found.push(alarm('damaged-object', { ...about(it), state: 'damaged', message, ...why }));
  }
  if (missing.length > 0)
    found.push(alarm('missing-object', { ...about(it), message: `it lacks ${describe(missing)}`, ...why }));
  return found;
}

function checkDataBlobs(it: ScribeStatus): readonly Alarm[] {
  const { damaged, missing, isFull, bytes, lastError } = it.dataBlobs;
  const why = lastError === null ? {} : { detail: lastError };
  const dataBlobs = (count: number): string => `${formatCount(count)} data blob${count === 1 ? '' : 's'}`;
  const found: Alarm[] = [];
  if (damaged > 0) {
    const message = `its disk cannot read all of ${dataBlobs(damaged)}`;
    found.push(alarm('damaged-data-blob', { ...about(it), state: 'damaged', message, ...why }));
  }
  if (isFull)
    found.push(
      alarm('full-of-data-blobs', {
        ...about(it),
        message: `it has no room for more than ${formatBytes(bytes)} of data blobs`,
      }),
    );
  if (missing > 0)
    found.push(alarm('missing-data-blob', { ...about(it), message: `it lacks ${dataBlobs(missing)}`, ...why }));
  return found;
}

export function checkSnapshots(facts: ClusterFacts): readonly Alarm[] {
  const leader = leaderIn(facts);
  const scribes = scribesIn(facts);
  return [
    ...(leader === null ? [] : checkTaking(leader, scribes)),
    ...scribes.flatMap(checkObjects),
    ...scribes.flatMap(checkDataBlobs),
  ];
}
