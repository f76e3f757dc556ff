/** The history in an archive, for those that read it without restoring it: `replay` and the change feed. */

import { ScriptoriumError } from '../../../base/errors.ts';
import { type Batch, isNamingCommand, lastIndex, ORIGIN } from '../../../core/types.ts';
import type { Archive } from '../../archive/archive.ts';
import type { SnapshotName } from '../../archive/format/names.ts';
import type { Until } from '../../archive/plan/restore.ts';
import { type Listing, type Point, type Span, spansOf } from '../../archive/plan/spans.ts';
import type { History } from '../control/history.ts';
import { Route } from './route.ts';
import { describeSpan } from './wording.ts';

export interface ArchivedHistory extends History {
  /** The last entry that `batches` yields, or that `start` stands for. */
  readonly lastIndex: number;
}

/**
 * From the newest start that `isBefore` accepts, for as long as there is no hole. Entry 1 is a start too. Rejects with RANGE_GONE
 * if there is none, and with STORE_FAILED, CORRUPT, WRONG_KEY or UNSUPPORTED_FORMAT.
 */
export async function historyFrom(
  archive: Archive,
  isBefore: (start: Point) => boolean,
  signal?: AbortSignal,
): Promise<ArchivedHistory> {
  const listing = await archive.list({ signal });
  const spans = spansOf(listing);
  const start = listing.snapshots.findLast(isBefore) ?? null;
  const index = start?.index ?? 1;
  const span = spans.find(({ first, last }) => first.index <= index && index <= last.index);
  if (span === undefined)
    throw new ScriptoriumError('RANGE_GONE', `it has ${spans.map(describeSpan).join(' and ') || 'nothing'}`);
  const route = new Route(archive, listing, { index: span.last.index }, signal);
  return { ...(await along(archive, route, start, signal)), lastIndex: span.last.index };
}

/**
 * The longest history before `until` that one version of the state machine has written. It reads the log once to find
 * that. Rejects with BAD_OPTION, RANGE_GONE, CORRUPT, WRONG_KEY or STORE_FAILED if the archive does not yield it, and with
 * SNAPSHOT_REFUSED if no snapshot follows the last change of code.
 */
export async function historyOfOneCode(
  archive: Archive,
  until: Until | undefined,
  progress?: (step: string, share: number) => void,
): Promise<ArchivedHistory> {
  const listing = await archive.list();
  const route = new Route(archive, listing, until);
  const { snapshot, segments } = route.plan();
  const newest = snapshot?.index ?? 1;
  const span = spansOf(listing).findLast(({ first }) => first.index <= newest)!;
  const starts = startsOf(listing, span).filter((name) => (name?.index ?? 0) <= newest);
  const end = segments.at(-1)?.lastIndex ?? newest;
  const all = await along(archive, route, starts[0]!);
  let [last, changedAt] = [all.start?.snapshot.id.index ?? 0, 0];
  const first = last;
  for await (const batch of all.batches()) {
    if (batch.swap !== undefined && !isNamingCommand(batch.swap)) changedAt = batch.firstIndex;
    last = lastIndex(batch);
    progress?.('reading the archive', (last - first) / (end - first));
  }
  const start = starts.find((name) => (name?.index ?? 0) >= changedAt);
  if (start !== undefined) return { ...(await along(archive, route, start)), lastIndex: last };
  const why = `entry ${changedAt} replaced the state machine, and the archive has no snapshot between it and entry ${last}`;
  throw new ScriptoriumError('SNAPSHOT_REFUSED', why);
}

/** Oldest first. Null stands for entry 1. */
function startsOf({ segments, snapshots }: Listing, { first }: Span): (SnapshotName | null)[] {
  const hasFirstEntry = first.index === 1 && segments.some(({ firstIndex }) => firstIndex === 1);
  return [...(hasFirstEntry ? [null] : []), ...snapshots.filter(({ index }) => index >= first.index)];
}

async function along(
  archive: Archive,
  route: Route,
  name: SnapshotName | null,
  signal?: AbortSignal,
): Promise<History> {
  const start = name && (await archive.getSnapshot(name, signal));
  async function* batches(): AsyncGenerator<Batch, void> {
    for await (const some of route.log(name, start?.snapshot.id ?? ORIGIN)) yield* some;
  }
  return { start, batches };
}
