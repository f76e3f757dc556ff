/** The history in an archive, for those that read it without restoring it: `replay` and the change feed. */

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
  /** The last entry that `batches` yields, or that `start` stands for. */
  readonly lastIndex: number;
}

/**
 * The history with the entries from `index` on that are not older than `millis`, for as long as there is no hole. It begins at
 * the newest snapshot before them, or with entry 1. Rejects with RANGE_GONE if the archive lacks their beginning, and with
 * STORE_FAILED, CORRUPT, WRONG_KEY or UNSUPPORTED_FORMAT.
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
  const reach = reachOf(generation);
  if (reach >= Math.max(1, index)) return await along(archive, generation.start, Number.POSITIVE_INFINITY, signal);
  const [span] = spansOf(generation);
  const why = reach === 0 && span ? `it begins at ${describePoint(span.first)}` : `it lacks entry ${reach + 1}`;
  throw new ScriptoriumError('RANGE_GONE', why);
}

/**
 * The longest history before `until` that one version of the state machine has written. It reads the log backwards, from
 * snapshot to snapshot, to find that. Rejects with BAD_OPTION, RANGE_GONE, CORRUPT, WRONG_KEY or STORE_FAILED if the archive
 * does not yield it, and with SNAPSHOT_REFUSED if no snapshot follows the last change of code.
 */
export async function historyOfOneCode(
  archive: Archive,
  until: Until | undefined,
  progress?: (step: string, share: number) => void,
): Promise<ArchivedHistory> {
  const route = await Route.to(archive, until);
  let start = route.plan().snapshot;
  const read = (along: Route, from: SnapshotName | null) => findChange(archive, along, from, progress);
  const { last, changedAt } = await read(route, start);
  if (changedAt !== null) {
    const why = `entry ${changedAt} replaced the state machine, and the archive has no snapshot between it and entry ${last}`;
    throw new ScriptoriumError('SNAPSHOT_REFUSED', why);
  }
  while (start !== null) {
    const { index } = start;
    const earlier = await archive.lister().generationAt({ index: index - 1 });
    if (reachOf(earlier) < index) break;
    if ((await read(new Route(archive, earlier, { index }), earlier.start)).changedAt !== null) break;
    start = earlier.start;
  }
  return { ...(await along(archive, start, last)), lastIndex: last };
}

/** The last entry on a route, and the last that has replaced the state machine. */
async function findChange(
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

/** The last entry that follows the start of a generation without a hole. */
const reachOf = ({ start, segments }: Generation): number =>
  coverAfter(segments, start?.index ?? 0).at(-1)?.lastIndex ?? start?.index ?? 0;

/** Through the entry `end`, or to the first hole if that is infinite. It holds the names of one generation at a time. */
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
      const index = Math.min(next, Number.isFinite(end) ? end : reachOf(generation));
      for await (const some of new Route(archive, generation, { index }, signal).log(generation.start, last)) {
        yield* some;
        last = { index: lastIndex(some.at(-1)!), term: some.at(-1)!.term };
      }
      if (index < next || index === end) return;
    }
  }
  return { start, batches };
}
