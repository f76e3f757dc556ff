/**
 * Decides which objects retention deletes from an archive. prune.ts does the deleting.
 *
 * The decision depends on one snapshot, called the base: the newest snapshot from before the period that must stay
 * restorable. Retention deletes only what the base makes unnecessary: older snapshots, the chunks that only those
 * name, the log up to the base, and the data blobs that were dead at the base. Bundles are never deleted, because a
 * later deploy may return to any of them.
 *
 * A large snapshot consists of files, its *chunks*. They are the hard part, because a snapshot does not upload the
 * chunks that it shares with the snapshot before it, its *parent*. Usually the snapshots form one line. A later
 * snapshot then reaches an old chunk only through the base, so the chunks that the base does not name can go. In the
 * drawings, S10 is the snapshot at index 10, and an arrow points to a parent:
 *
 *     S10 <- S20 (base) <- S30        S10 names the chunks a and b. S20 names only a. So b is deleted.
 *
 * But a former leader and the new leader may both upload, and may both choose S10 as their parent:
 *
 *     S10 <- S20 (base)
 *      ^---------------- S30          S30 *bypasses* the base. It may name b, although the base does not.
 *
 * Retention then deletes no chunk, until a later run has a base that no snapshot bypasses. It learns of a bypass from the
 * folder `parents/`, in which an upload announces its parent before it relies on that parent.
 */
import { deadBy } from '../../../wire/data-blob.ts';
import type { Chunk } from '../../../wire/snapshot.ts';
import type { SnapshotDataBlobs } from '../format/contents.ts';
import {
  beforePointersUntil,
  FOLDERS,
  parseChunkKey,
  parseDataBlobKey,
  parseParentKey,
  parsePartKey,
  parsePointerKey,
  parseSegmentKey,
  parseSnapshotKey,
  type SnapshotName,
  snapshotKey,
  uploadOf,
} from '../format/names.ts';
import { type List, type StoredObject, UNFINISHED } from '../store/store.ts';

export const DAY_MILLIS = 24 * 60 * 60 * 1000;

/**
 * A store that is a folder writes each object to a temporary file first. Once such a file is this old, it counts as
 * abandoned and is deleted. A day far exceeds any clock skew or request time.
 */
const ABANDONED_MILLIS = DAY_MILLIS;

export interface Base {
  readonly name: SnapshotName;
  readonly dataBlobs: SnapshotDataBlobs;
  readonly chunks: readonly Chunk[];
}

/** The maximum number of keys that are held in memory and deleted in one step. */
const STEP_KEYS = 1000;

/**
 * Yields the keys of the objects that the base makes unnecessary, in groups ("steps") that must be deleted in order.
 *
 * A restore starts from a snapshot, or from the segment with entry 1. Such a starting point is deleted before the
 * objects that a restore from it would need. So if the deletion is interrupted, every remaining starting point works.
 *
 * To save requests, the listing of each folder stops soon after it has passed the base. Only the check before chunks are
 * deleted lists the later snapshots too.
 */
export async function* replacedBy(
  list: List,
  { name, dataBlobs, chunks }: Base,
  nowMillis: number,
): AsyncGenerator<string[], void> {
  const { index, millis } = name;
  /** Groups the keys to delete into steps. `classify` returns a key's `Verdict`, or null if the key is not parsable. */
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
  /** Yields the chunks from before the base that no remaining snapshot names. See the top of this file. */
  async function* oldChunks(): AsyncGenerator<string[], void> {
    let isBypassed = false;
    const laterParents = new Set<number>();
    yield* steps(list(FOLDERS.parents), (key) => {
      const found = parseParentKey(key);
      if (found === null) return null;
      if (found.index >= index) laterParents.add(found.index);
      else isBypassed ||= found.child.index >= index && uploadOf(found.child) !== uploadOf(name);
      return found.child.index < index ? 'delete' : 'keep';
    });
    // Another run of retention, with a newer base, may have deleted the announcement of a bypass. But before that, it has
    // deleted this base or, if this base has arrived too late for that, the parent of a later snapshot. So no bypass
    // was missed if the base and those parents still exist.
    if (!isBypassed && (await areListed(list, name, laterParents))) {
      const named = new Set(chunks.map(({ digest }) => digest));
      yield* steps(list(FOLDERS.parts), (key) => {
        const chunk = parseChunkKey(key);
        if (chunk === null) return (parsePartKey(key)?.index ?? 0) >= index ? 'end' : null;
        return chunk.index >= index ? 'end' : named.has(chunk.digest) ? 'keep' : 'delete';
      });
    }
  }

  // Delete the pointers (empty objects that refer to a snapshot) first. A pointer without its snapshot would look as if
  // the snapshot had been lost.
  for (const until of [{ index }, { millis }])
    yield* steps(list(...beforePointersUntil(until)), (key) => byIndex(parsePointerKey(key), 'keep'));
  yield* steps(list(FOLDERS.snapshots), (key) => byIndex(parseSnapshotKey(key)?.index, 'end'));
  let keptSegments = 0;
  let keepsFirstSegment = false;
  yield* steps(list(FOLDERS.segments), (key) => {
    const segment = parseSegmentKey(key);
    if (segment === null) return null;
    if (segment.lastIndex <= index) return segment.firstIndex === 1 ? 'first' : 'delete';
    keepsFirstSegment ||= segment.firstIndex === 1;
    return ++keptSegments < STEP_KEYS ? 'keep' : 'end';
  });
  let hasOldChunks = false;
  yield* steps(list(FOLDERS.parts), (key) => {
    const chunk = parseChunkKey(key);
    if (chunk === null) return byIndex(parsePartKey(key)?.index, 'end');
    hasOldChunks ||= chunk.index < index;
    return chunk.index < index ? 'keep' : 'end';
  });
  if (hasOldChunks) yield* oldChunks();
  // A segment that holds entry 1 and ends after the base is kept. A restore may start from it, and then needs even the
  // data blobs that were dead at the base.
  if (keepsFirstSegment) return;
  const isDead = deadBy(dataBlobs);
  yield* steps(list(FOLDERS.dataBlobs), (key) => {
    const id = parseDataBlobKey(key);
    if (id === null) return null;
    return id > dataBlobs.through ? 'end' : isDead(id) ? 'delete' : 'keep';
  });
}

/** Returns whether the archive has the snapshot `base`, and a snapshot at each of the `later` indexes. */
async function areListed(list: List, base: SnapshotName, later: ReadonlySet<number>): Promise<boolean> {
  const missing = new Set<string | number | undefined>([snapshotKey(base), ...later]);
  for await (const { key } of list(FOLDERS.snapshots, FOLDERS.snapshots + uploadOf(base))) {
    missing.delete(key);
    missing.delete(parseSnapshotKey(key)?.index);
    if (missing.size === 0) return true;
  }
  return false;
}

/**
 * What to do with a listed key:
 * - `first`: delete it and end the step, so that it is gone before any later key is deleted.
 * - `delete`, `keep`: delete it or keep it.
 * - `end`: keep it and all later keys of the folder, and stop listing.
 */
type Verdict = 'first' | 'delete' | 'keep' | 'end';
