/**
 * What retention deletes. Everything hangs on one snapshot, the base: the newest that is at least as old as the time that
 * must stay restorable. Only what the base replaces goes. Bundles never go, since a later deploy may return to any of them.
 */
import { deadBy } from '../../../wire/data-blob.ts';
import type { SnapshotDataBlobs } from '../format/contents.ts';
import {
  beforePointersUntil,
  FOLDERS,
  parseDataBlobKey,
  parsePartKey,
  parsePointerKey,
  parseSegmentKey,
  parseSnapshotKey,
  type SnapshotName,
} from '../format/names.ts';
import { type List, type StoredObject, UNFINISHED } from '../store/store.ts';

export const DAY_MILLIS = 24 * 60 * 60 * 1000;

/** A file that is unfinished for so long was given up. Far more than clocks differ, or a request may take. */
const ABANDONED_MILLIS = DAY_MILLIS;

export interface Base {
  readonly name: SnapshotName;
  readonly dataBlobs: SnapshotDataBlobs;
}

/** So many keys are held in memory, and deleted together. */
const STEP_KEYS = 1000;

/**
 * The keys to delete, in steps. What a restore can begin with comes before what only that needs. So whenever the deleting stops,
 * all that names promise can still be restored. Each folder is listed only as far as the base.
 */
export async function* replacedBy(
  list: List,
  { name, dataBlobs }: Base,
  nowMillis: number,
): AsyncGenerator<string[], void> {
  const { index, millis } = name;
  /** `classify` returns null for a key that it does not know. */
  async function* steps(objects: AsyncIterable<StoredObject>, classify: (key: string) => Verdict | null) {
    const keys: string[] = [];
    for await (const { key, writtenMillis } of objects) {
      const verdict = classify(key);
      if (verdict === 'end') break;
      const isAbandoned = key.endsWith(UNFINISHED) && nowMillis - writtenMillis > ABANDONED_MILLIS;
      if (verdict === 'delete' || verdict === 'first' || isAbandoned) keys.push(key);
      if (verdict === 'first' || keys.length === STEP_KEYS) yield keys.splice(0);
    }
    if (keys.length > 0) yield keys;
  }
  const byIndex = (found: number | null | undefined, otherwise: Verdict): Verdict | null =>
    found == null ? null : found < index ? 'delete' : otherwise;

  // A pointer that outlasted its object would tell of a loss.
  for (const until of [{ index }, { millis }])
    yield* steps(list(...beforePointersUntil(until)), (key) => byIndex(parsePointerKey(key), 'keep'));
  yield* steps(list(FOLDERS.snapshots), (key) => byIndex(parseSnapshotKey(key)?.index, 'end'));
  let beyond = 0;
  let keepsOpening = false;
  yield* steps(list(FOLDERS.segments), (key) => {
    const segment = parseSegmentKey(key);
    if (segment === null) return null;
    if (segment.lastIndex <= index) return segment.firstIndex === 1 ? 'first' : 'delete';
    keepsOpening ||= segment.firstIndex === 1;
    return ++beyond < STEP_KEYS ? 'keep' : 'end';
  });
  yield* steps(list(FOLDERS.parts), (key) => byIndex(parsePartKey(key)?.index, 'end'));
  // A segment from entry 1 that reaches beyond the base stays, so a restore may begin with it and need any data blob.
  if (keepsOpening) return;
  const isDead = deadBy(dataBlobs);
  yield* steps(list(FOLDERS.dataBlobs), (key) => {
    const id = parseDataBlobKey(key);
    if (id === null) return null;
    return id > dataBlobs.through ? 'end' : isDead(id) ? 'delete' : 'keep';
  });
}

/** `first`: it is deleted before any later key. `end`: it stays, and so do all later keys. */
type Verdict = 'first' | 'delete' | 'keep' | 'end';
