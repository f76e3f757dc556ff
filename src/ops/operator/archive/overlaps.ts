/**
 * Finds objects in an archive that hold the same log index but disagree about the entry. Overlap alone is normal, since
 * two leaders of one cluster may upload the same committed entries. Disagreement means that a second cluster, copied
 * from this one, has written to the archive too. Nothing in the archive shows which history is the real one, so a
 * restore must stop before the first disagreement.
 */

import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import { lastIndex } from '../../../core/types.ts';
import type { Archive } from '../../archive/archive.ts';
import { keyOf, lastIn, type SegmentName, type SnapshotName } from '../../archive/format/names.ts';
import type { Point, Restorable } from '../../archive/plan/spans.ts';
import { orFault } from '../../archive/reading.ts';

type Name = SegmentName | SnapshotName;

/** The first entry on which two objects disagree. `millis` is the earlier of the two timestamps that they give it. */
export interface Disagreement extends Point {
  readonly names: readonly [Name, Name];
  readonly error: ScriptoriumError;
}

/** One batch of an archived log segment, or the last entry that a snapshot covers. A snapshot has no `bytes`. */
interface Entries {
  readonly first: number;
  readonly last: number;
  readonly term: number;
  readonly millis: number;
  readonly bytes?: Uint8Array;
}

const firstIn = (name: Name): number => ('index' in name ? name.index : name.firstIndex);

/** Returns all disagreements, earliest first. Reads only the objects that overlap, and ignores unreadable objects. */
export async function disagreementsIn(
  archive: Archive,
  { segments, snapshots }: Restorable,
  signal?: AbortSignal,
): Promise<Disagreement[]> {
  const found: Disagreement[] = [];
  // Of the objects seen so far, the one with the highest last index. Objects are visited in the order of their first
  // index, so `furthest` contains every entry that the next object shares with any earlier object.
  let furthest: { readonly name: Name; entries?: readonly Entries[] } | undefined;
  for (const name of [...segments, ...snapshots].sort((one, other) => firstIn(one) - firstIn(other))) {
    if (furthest === undefined || lastIn(furthest.name) < firstIn(name)) {
      furthest = { name };
      continue;
    }
    furthest.entries ??= await entriesOf(archive, furthest.name, signal);
    const entries = await entriesOf(archive, name, signal);
    const point = firstDifference(furthest.entries, entries);
    if (point !== null) found.push(disagreement(point, furthest.name, name));
    const reachesFurther = entries.length > 0 && lastIn(name) > lastIn(furthest.name);
    if (reachesFurther || furthest.entries.length === 0) furthest = { name, entries };
  }
  return found.sort((one, other) => one.index - other.index);
}

async function entriesOf(archive: Archive, name: Name, signal?: AbortSignal): Promise<readonly Entries[]> {
  if ('index' in name) {
    const head = await orFault(archive.getSnapshot(name, signal));
    if (isScriptoriumError(head)) return [];
    return [{ first: name.index, last: name.index, term: head.snapshot.id.term, millis: name.millis }];
  }
  const segment = await orFault(archive.getSegment(name, signal));
  if (isScriptoriumError(segment)) return [];
  return segment.batches.map((batch) => {
    const { firstIndex: first, term, timestampMillis: millis, bytes } = batch;
    return { first, last: lastIndex(batch), term, millis, bytes };
  });
}

function firstDifference(ones: readonly Entries[], others: readonly Entries[]): Point | null {
  let at = 0;
  let otherAt = 0;
  while (at < ones.length && otherAt < others.length) {
    const one = ones[at]!;
    const other = others[otherAt]!;
    const index = Math.max(one.first, other.first);
    if (index <= Math.min(one.last, other.last) && !agree(one, other))
      return { index, millis: Math.min(one.millis, other.millis) };
    if (one.last <= other.last) at++;
    else otherAt++;
  }
  return null;
}

const agree = (one: Entries, other: Entries): boolean =>
  one.bytes !== undefined && other.bytes !== undefined
    ? Buffer.compare(one.bytes, other.bytes) === 0
    : one.term === other.term && one.millis === other.millis;

function disagreement(point: Point, one: Name, other: Name): Disagreement {
  const message =
    `the archive has two histories: ${keyOf(one)} and ${keyOf(other)} differ at entry ${point.index}, ` +
    'probably because a copy of the cluster has written to the same archive; ' +
    `move the copy's objects out of the archive, or restore with \`--until ${point.index - 1}\``;
  return {
    ...point,
    names: [one, other],
    error: new ScriptoriumError('CORRUPT', message, { outcome: 'not-executed' }),
  };
}
