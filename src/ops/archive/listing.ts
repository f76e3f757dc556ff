/** Finds out what an archive has, from names and sizes alone. Objects with names that it does not know are left alone. */
import { ScriptoriumError } from '../../base/errors.ts';
import { contentSize } from './format/envelope.ts';
import {
  beforeSegmentsWith,
  FOLDERS,
  parseBundleKey,
  parsePackKey,
  parsePartKey,
  parseSegmentKey,
  parseSnapshotKey,
  partKey,
  type SegmentName,
  type SnapshotName,
  uploadOf,
} from './format/names.ts';
import type { Listing } from './plan/spans.ts';
import { type StoredObject, UNFINISHED } from './store/store.ts';

/** Bounds the memory of a listing. At one segment a second, these are 115 days. */
const MAX_OBJECTS = 10_000_000;

export interface ListOptions {
  /** Leaves out segments that end before this entry. `newestSnapshot`: those that the newest snapshot replaces. */
  readonly fromIndex?: number | 'newestSnapshot';
  /** Ends the list of segments with the first that ends after this entry. */
  readonly untilIndex?: number;
  readonly signal?: AbortSignal | undefined;
}

/** Keys are relative to the cluster's folder. */
type List = (folder: string, startAfter?: string) => AsyncIterable<StoredObject>;

/** Lists in the reverse of the order of writing. So whatever a listed object needs is listed too, while a writer goes on. */
export async function readListing(list: List, isSealed: boolean, options: ListOptions): Promise<Listing> {
  const unfinished: StoredObject[] = [];
  let count = 0;
  async function* parsed<T>(folder: string, parse: (key: string) => T | null, startAfter?: string) {
    for await (const object of list(folder, startAfter)) {
      if (++count > MAX_OBJECTS) throw new ScriptoriumError('TOO_LARGE', `the archive has over ${MAX_OBJECTS} objects`);
      const name = parse(object.key);
      if (name !== null) yield { name, ...object };
      else if (object.key.endsWith(UNFINISHED)) unfinished.push(object);
    }
  }

  const heads: SnapshotName[] = [];
  for await (const { name } of parsed(FOLDERS.snapshots, parseSnapshotKey)) heads.push(name);
  const uploads = new Map<string, { keys: string[]; writtenMillis: number }>();
  for await (const { name, key, writtenMillis } of parsed(FOLDERS.parts, parsePartKey)) {
    const upload = uploads.get(name.upload) ?? { keys: [], writtenMillis };
    upload.keys.push(key);
    upload.writtenMillis = Math.max(upload.writtenMillis, writtenMillis);
    uploads.set(name.upload, upload);
  }
  const isComplete = (name: SnapshotName): boolean => {
    const { keys = [] } = uploads.get(uploadOf(name)) ?? {};
    // Keys are sorted, so none is missing if the last that is needed is in its place.
    return name.parts === 0 || keys[name.parts - 1] === partKey(uploadOf(name), name.parts - 1);
  };
  const snapshots = heads.filter(isComplete);

  const { fromIndex = 0, untilIndex = Number.POSITIVE_INFINITY } = options;
  const from = fromIndex === 'newestSnapshot' ? (snapshots.at(-1)?.index ?? 0) + 1 : fromIndex;
  const segments: SegmentName[] = [];
  for await (const { name } of parsed(FOLDERS.segments, parseSegmentKey, beforeSegmentsWith(from))) {
    segments.push(name);
    if (name.lastIndex > untilIndex) break;
  }

  const bundles = new Set<string>();
  for await (const { name } of parsed(FOLDERS.bundles, parseBundleKey)) bundles.add(name);
  const packs = new Map<number, number>();
  for await (const { name, bytes } of parsed(FOLDERS.packs, parsePackKey))
    packs.set(name, contentSize(bytes, isSealed));
  const incompleteSnapshots = heads.filter((name) => !isComplete(name));
  return { segments, snapshots, incompleteSnapshots, uploads, bundles, packs, unfinished };
}
