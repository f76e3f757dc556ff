/** Lists all objects of a small archive in memory. */
import type { Archive } from '../../../src/ops/archive/archive.ts';
import { FOLDERS, parsePartKey, type SnapshotName } from '../../../src/ops/archive/format/names.ts';

async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const found: T[] = [];
  for await (const item of items) found.push(item);
  return found;
}

/** Lists in reverse order of writing, so the dependencies of a listed object are listed too, even during writes. */
export async function listingOf(archive: Archive) {
  const lister = archive.lister();
  const snapshots: SnapshotName[] = [];
  const incompleteSnapshots: SnapshotName[] = [];
  for await (const name of lister.snapshots())
    ((await lister.hasAllParts(name)) ? snapshots : incompleteSnapshots).push(name);
  return {
    snapshots,
    incompleteSnapshots,
    uploads: new Set((await all(lister.objects(FOLDERS.parts))).flatMap(({ key }) => parsePartKey(key)?.upload ?? [])),
    segments: await all(lister.segments()),
    bundles: new Set(await all(lister.bundles())),
    dataBlobs: new Map((await all(lister.dataBlobs())).map(({ id, bytes }) => [id, bytes])),
  };
}
