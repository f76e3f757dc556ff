/**
 * Builds and parses the keys (path names) of the objects in a cluster's archive. A key holds the indexes and times that
 * its object covers, so a restore can be planned from a listing alone. Numbers are padded to 16 digits, so keys sort in
 * numeric order. Times are timestamps of log entries, in milliseconds since 1970.
 */

export const FOLDERS = {
  segments: 'log/',
  snapshots: 'snapshots/',
  /** The parts of snapshots and of their chunks. Both keys begin with an index, so one listing finds the old ones. */
  parts: 'parts/',
  parents: 'parents/',
  bundles: 'bundles/',
  /** Data blobs are stored under `packs/`. That name is part of the archive's format, and must not change. */
  dataBlobs: 'packs/',
  byIndex: 'by-index/',
  byTime: 'by-time/',
} as const;

/** The parsed key of a segment, which is an object that holds consecutive committed batches of the log. */
export interface SegmentName {
  readonly firstIndex: number;
  readonly lastIndex: number;
  readonly firstMillis: number;
  readonly lastMillis: number;
}

/** The parsed key of a snapshot's head, which is the object that holds the manifest. */
export interface SnapshotName {
  /** The index and the time of the last entry that the snapshot covers. */
  readonly index: number;
  readonly millis: number;
  /** The first 16 hex digits of the snapshot's id. They distinguish different snapshots that have the same index. */
  readonly tag: string;
  /** The number of objects, called parts, that hold the snapshot's blocks, or the blocks of its index. */
  readonly parts: number;
}

const digits = (number: number): string => String(number).padStart(16, '0');

/**
 * Returns a segment's key. The key begins with the segment's last index, so that the segment with entry n is easy to
 * find: it is the first one whose key begins with n or a higher number.
 */
export const segmentKey = ({ firstIndex, lastIndex, firstMillis, lastMillis }: SegmentName): string =>
  FOLDERS.segments + [lastIndex, firstIndex, lastMillis, firstMillis].map(digits).join('-');

/** Returns the `startAfter` value that makes a listing of `folder` skip keys whose first number is below `number`. */
export const before = (folder: string, number: number): string => (number > 0 ? `${folder}${digits(number - 1)}z` : '');

/** Returns `INDEX-TAG`, the text that the keys of a snapshot's head and of its parts have in common. */
export const uploadOf = ({ index, tag }: Pick<SnapshotName, 'index' | 'tag'>): string => `${digits(index)}-${tag}`;

export const snapshotKey = (name: SnapshotName): string =>
  `${FOLDERS.snapshots}${uploadOf(name)}-${digits(name.millis)}-${digits(name.parts)}`;

export const keyOf = (name: SegmentName | SnapshotName): string =>
  'index' in name ? snapshotKey(name) : segmentKey(name);

/** Returns the index of the last entry that a segment holds or a snapshot covers. */
export const lastIn = (name: SegmentName | SnapshotName): number => ('index' in name ? name.index : name.lastIndex);

/**
 * Maps a higher number to a lower one, so that the pointer to the newest snapshot has the lowest key. A store lists the
 * lowest key first, so one request finds the newest snapshot up to a given index or time.
 */
const reversed = (number: number): number => Number.MAX_SAFE_INTEGER - Math.max(0, Math.floor(number));

/**
 * Returns the key of the pointer to the snapshot at `index`. The pointer for index 0 refers to the start of the log
 * instead. A pointer is written after its target, and deleted before its target.
 */
export const startKey = (index: number): string => FOLDERS.byIndex + digits(reversed(index));

/** Returns the keys of a snapshot's two pointers, by index and by time. */
export const pointerKeys = ({ index, millis }: Pick<SnapshotName, 'index' | 'millis'>): string[] => [
  startKey(index),
  `${FOLDERS.byTime}${digits(reversed(millis))}-${digits(reversed(index))}`,
];

/**
 * Returns the arguments for `Store.list` that list the pointers to snapshots at or before `until`, newest first.
 * Without `until`, the pointers to all snapshots are listed.
 */
export const beforePointersUntil = (
  until: { readonly index: number } | { readonly millis: number } = { index: Number.MAX_SAFE_INTEGER },
): [folder: string, startAfter: string] =>
  'index' in until
    ? [FOLDERS.byIndex, before(FOLDERS.byIndex, reversed(until.index))]
    : [FOLDERS.byTime, before(FOLDERS.byTime, reversed(until.millis))];

export const partKey = (upload: string, part: number): string => `${FOLDERS.parts}${upload}-${digits(part)}`;

/**
 * Returns the key of one part of a chunk. `index` is that of the snapshot with which the chunk was uploaded. It lets
 * retention tell the chunks of old snapshots from those of newer snapshots, without reading the newer snapshots.
 */
export const chunkKey = (
  { index, digest }: { readonly index: number; readonly digest: string },
  part: number,
): string => `${FOLDERS.parts}${digits(index)}-${digest}-${digits(part)}`;

/** Returns the key of the empty object which says that `child` shares chunks of the snapshot at `index`. */
export const parentKey = (index: number, child: Pick<SnapshotName, 'index' | 'tag'>): string =>
  `${FOLDERS.parents}${digits(index)}-${uploadOf(child)}`;

export const bundleKey = (hash: string): string => FOLDERS.bundles + hash;
/** Holds the writer lock and the workers' marks, which are no part of the history. */
export const WORKERS_FOLDER = 'workers/';
/** The word "claim" in this key is part of the archive's format, and must not be renamed. */
export const WRITER_LOCK_KEY = `${WORKERS_FOLDER}claim`;
/** Returns the key of the empty object that a worker writes to show the leader that both use the same store. */
export const markKey = (incarnation: string): string => WORKERS_FOLDER + incarnation;

export const dataBlobKey = (id: number): string => FOLDERS.dataBlobs + digits(id);

// Each parser below returns null for a key that this version would not have written.

export function parseSegmentKey(key: string): SegmentName | null {
  const numbers = /^log\/(\d{16})-(\d{16})-(\d{16})-(\d{16})$/.exec(key)?.slice(1).map(Number);
  if (!numbers?.every(Number.isSafeInteger)) return null;
  const [lastIndex = 0, firstIndex = 0, lastMillis = 0, firstMillis = 0] = numbers;
  return firstIndex >= 1 && firstIndex <= lastIndex ? { firstIndex, lastIndex, firstMillis, lastMillis } : null;
}

export function parseSnapshotKey(key: string): SnapshotName | null {
  const found = /^snapshots\/(\d{16})-([0-9a-f]{16})-(\d{16})-(\d{16})$/.exec(key);
  if (found === null) return null;
  const index = Number(found[1]);
  const millis = Number(found[3]);
  const parts = Number(found[4]);
  return index >= 1 && [index, millis, parts].every(Number.isSafeInteger)
    ? { index, millis, tag: found[2]!, parts }
    : null;
}

/** Returns the index of the snapshot that a pointer refers to, or 0 for the pointer to the start of the log. */
export function parsePointerKey(key: string): number | null {
  const number = Number(/^by-(?:index\/|time\/\d{16}-)(\d{16})$/.exec(key)?.[1]);
  return Number.isSafeInteger(number) ? reversed(number) : null;
}

export function parsePartKey(key: string): { upload: string; index: number; part: number } | null {
  const found = /^parts\/(\d{16}-[0-9a-f]{16})-(\d{16})$/.exec(key);
  return found && { upload: found[1]!, index: Number.parseInt(found[1]!, 10), part: Number(found[2]) };
}

export function parseChunkKey(key: string): { index: number; digest: string } | null {
  const found = /^parts\/(\d{16})-([0-9a-f]{64})-\d{16}$/.exec(key);
  return found && { index: Number(found[1]), digest: found[2]! };
}

export function parseParentKey(key: string): { index: number; child: Pick<SnapshotName, 'index' | 'tag'> } | null {
  const found = /^parents\/(\d{16})-(\d{16})-([0-9a-f]{16})$/.exec(key);
  return found && { index: Number(found[1]), child: { index: Number(found[2]), tag: found[3]! } };
}

export const parseBundleKey = (key: string): string | null => /^bundles\/([0-9a-f]{32})$/.exec(key)?.[1] ?? null;

export function parseDataBlobKey(key: string): number | null {
  const id = Number(/^packs\/(\d{16})$/.exec(key)?.[1]);
  return Number.isSafeInteger(id) ? id : null;
}
