/**
 * Reads a history (a starting snapshot and the log after it) from an archive, without restoring a cluster. The command
 * `replay` and the change feed use this.
 */

import { ScriptoriumError } from '../../../base/errors.ts';
import { type Batch, isNamingCommand, lastIndex, ORIGIN } from '../../../core/types.ts';
import type { Archive } from '../../archive/archive.ts';
import type { SnapshotName } from '../../archive/format/names.ts';
import type { Until } from '../../archive/plan/restore.ts';
import { coverAfter, type Generation, spansOf } from '../../archive/plan/spans.ts';
import type { History } from '../control/history.ts';
import { describePoint } from './error-messages.ts';
import { Route } from './route.ts';

export interface ArchivedHistory extends History {
  /** The index of the last entry that `batches` yields. If it yields none, the index of the snapshot `start`. */
  readonly lastIndex: number;
}

/**
 * Returns a history that contains the wanted entries: those whose index is at least `index` and whose time is at least
 * `millis`. The history starts at the newest snapshot before those entries, or at entry 1. It ends before the first
 * entry that is missing from the archive. Rejects with RANGE_GONE if the first wanted entry is missing. May also reject
 * with STORE_FAILED, CORRUPT, WRONG_KEY or UNSUPPORTED_FORMAT.
 */
export async function historyFrom(
  archive: Archive,
  index: number,
  millis: number,
  signal?: AbortSignal,
): Promise<History> {
  const lister = archive.lister(signal);
  const byTime = millis > 0 ? await lister.startFor({ millis: millis - 1 }) : null;
  const generation = await lister.generationAt({ index: Math.max(index - 1, byTime?.index ?? 0) });
  const reach = lastReachableIndex(generation);
  if (reach >= Math.max(1, index)) return await along(archive, generation.start, Number.POSITIVE_INFINITY, signal);
  const [span] = spansOf(generation);
  const why = reach === 0 && span ? `it begins at ${describePoint(span.first)}` : `it lacks entry ${reach + 1}`;
  throw new ScriptoriumError('RANGE_GONE', why);
}

/**
 * Returns the longest history that ends at `until` and contains no code upgrade, so that one version of the state
 * machine can replay it. The start of that history is found by reading the generations from the newest to the oldest.
 *
 * Rejects with SNAPSHOT_REFUSED if no snapshot follows the last code upgrade. Rejects with BAD_OPTION, RANGE_GONE,
 * CORRUPT, WRONG_KEY or STORE_FAILED if the archive cannot supply the history.
 */
export async function historyOfOneCode(
  archive: Archive,
  until: Until | undefined,
  progress?: (step: string, share: number) => void,
): Promise<ArchivedHistory> {
  const route = await Route.to(archive, until);
  let start = route.plan().snapshot;
  const read = (along: Route, from: SnapshotName | null) => findCodeUpgrade(archive, along, from, progress);
  const { last, changedAt } = await read(route, start);
  if (changedAt !== null) {
    const why =
      `entry ${changedAt} replaced the state machine's code, ` +
      `and the archive has no snapshot between that entry and entry ${last}`;
    throw new ScriptoriumError('SNAPSHOT_REFUSED', why);
  }
  while (start !== null) {
    const { index } = start;
    const earlier = await archive.lister().generationAt({ index: index - 1 });
    if (lastReachableIndex(earlier) < index) break;
    if ((await read(new Route(archive, earlier, { index }), earlier.start)).changedAt !== null) break;
    start = earlier.start;
  }
  return { ...(await along(archive, start, last)), lastIndex: last };
}

/**
 * Reads the archived log from the snapshot `start` (or from entry 1, if null) to the end of `route`. Returns the index
 * of the last entry, and the index of the last code upgrade among these entries (null if there is none).
 */
async function findCodeUpgrade(
  archive: Archive,
  route: Route,
  start: SnapshotName | null,
  progress?: (step: string, share: number) => void,
): Promise<{ last: number; changedAt: number | null }> {
  const after = start === null ? ORIGIN : (await archive.getSnapshot(start)).snapshot.id;
  const { length } = route.plan(start === null ? [] : [start]).segments;
  let last = after.index;
  let changedAt = null as number | null;
  let done = 0;
  for await (const batches of route.log(start, after)) {
    for (const { codeUpgrade, firstIndex } of batches)
      if (codeUpgrade !== undefined && !isNamingCommand(codeUpgrade)) changedAt = firstIndex;
    last = lastIndex(batches.at(-1)!);
    progress?.(`reading the archive from entry ${after.index + 1}`, Math.min(1, ++done / length));
  }
  return { last, changedAt };
}

/** Returns the last index that can be reached from a generation's start without a missing entry. */
const lastReachableIndex = ({ start, segments }: Generation): number =>
  coverAfter(segments, start?.index ?? 0).at(-1)?.lastIndex ?? start?.index ?? 0;

/**
 * Returns the history from the snapshot `name` (or from entry 1, if null) through the entry `end`. If `end` is
 * Infinity, the history stops at the first missing entry. Only one generation's listing is in memory at a time.
 */
export async function along(
  archive: Archive,
  name: SnapshotName | null,
  end: number,
  signal?: AbortSignal,
): Promise<History> {
  const start = name && (await archive.getSnapshot(name, signal));
  async function* batches(): AsyncGenerator<Batch, void> {
    let last = start?.snapshot.id ?? ORIGIN;
    for await (const generation of archive.lister(signal).generations(name)) {
      const next = generation.next?.index ?? Number.POSITIVE_INFINITY;
      const index = Math.min(next, Number.isFinite(end) ? end : lastReachableIndex(generation));
      for await (const some of new Route(archive, generation, { index }, signal).log(generation.start, last)) {
        yield* some;
        last = { index: lastIndex(some.at(-1)!), term: some.at(-1)!.term };
      }
      if (index < next || index === end) return;
    }
  }
  return { start, batches };
}
