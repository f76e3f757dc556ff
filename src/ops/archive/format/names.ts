/**
 * The names of objects below a cluster's folder. They say enough to plan a restore from a listing alone. Numbers have 16
 * digits, so names sort like them. Times are those of log entries, in milliseconds since 1970.
 */

export const FOLDERS = {
  segments: 'log/',
  snapshots: 'snapshots/',
  parts: 'parts/',
  bundles: 'bundles/',
  /** The folder's name is part of the archive's format, which calls data blobs "packs". */
  dataBlobs: 'packs/',
  byIndex: 'by-index/',
  byTime: 'by-time/',
} as const;

/** Consecutive committed batches. */
export interface SegmentName {
  readonly firstIndex: number;
  readonly lastIndex: number;
  readonly firstMillis: number;
  readonly lastMillis: number;
}

export interface SnapshotName {
  /** The last entry that it replaces, and the time of that entry. */
  readonly index: number;
  readonly millis: number;
  /** 16 hex digits of its id. Two workers may save one state as different bytes. */
  readonly tag: string;
  /** How many objects hold its blocks. */
  readonly parts: number;
}

const digits = (number: number): string => String(number).padStart(16, '0');

/** The last index comes first, so that a listing can begin with the segment that holds a given entry. */
export const segmentKey = ({ firstIndex, lastIndex, firstMillis, lastMillis }: SegmentName): string =>
  FOLDERS.segments + [lastIndex, firstIndex, lastMillis, firstMillis].map(digits).join('-');

/** Sorts after the keys in this folder that begin with a lower number, and before all others. */
export const before = (folder: string, number: number): string => (number > 0 ? `${folder}${digits(number - 1)}z` : '');

/** What a snapshot and its parts have in common. */
export const uploadOf = ({ index, tag }: Pick<SnapshotName, 'index' | 'tag'>): string => `${digits(index)}-${tag}`;

export const snapshotKey = (name: SnapshotName): string =>
  `${FOLDERS.snapshots}${uploadOf(name)}-${digits(name.millis)}-${digits(name.parts)}`;

export const keyOf = (name: SegmentName | SnapshotName): string =>
  'index' in name ? snapshotKey(name) : segmentKey(name);

/** The last entry that it has, or replaces. */
export const lastIn = (name: SegmentName | SnapshotName): number => ('index' in name ? name.index : name.lastIndex);

const reversed = (number: number): number => Number.MAX_SAFE_INTEGER - Math.max(0, Math.floor(number));

/** Says that a restore can begin after this entry: with a snapshot, or for 0 with the first segment. It is put after that object, and deleted before it. */
export const startKey = (index: number): string => FOLDERS.byIndex + digits(reversed(index));

/** A store lists only forwards. Pointers sort newest first, so that one request finds the last snapshot before a moment. */
export const pointerKeys = ({ index, millis }: Pick<SnapshotName, 'index' | 'millis'>): string[] => [
  startKey(index),
  `${FOLDERS.byTime}${digits(reversed(millis))}-${digits(reversed(index))}`,
];

/** Where to list the pointers to the snapshots up to a moment, or to all. */
export const beforePointersUntil = (
  until: { readonly index: number } | { readonly millis: number } = { index: Number.MAX_SAFE_INTEGER },
): [folder: string, startAfter: string] =>
  'index' in until
    ? [FOLDERS.byIndex, before(FOLDERS.byIndex, reversed(until.index))]
    : [FOLDERS.byTime, before(FOLDERS.byTime, reversed(until.millis))];

export const partKey = (upload: string, part: number): string => `${FOLDERS.parts}${upload}-${digits(part)}`;
export const bundleKey = (hash: string): string => FOLDERS.bundles + hash;
/** The key is part of the archive's format, so it does not follow the name in the code. */
export const WRITER_LOCK_KEY = 'workers/claim';
export const markKey = (incarnation: string): string => `workers/${incarnation}`;

export const dataBlobKey = (id: number): string => FOLDERS.dataBlobs + digits(id);

// Each parser returns null for a key that this version would not have made.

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

/** The index of the snapshot. */
export function parsePointerKey(key: string): number | null {
  const number = Number(/^by-(?:index\/|time\/\d{16}-)(\d{16})$/.exec(key)?.[1]);
  return Number.isSafeInteger(number) ? reversed(number) : null;
}

export function parsePartKey(key: string): { upload: string; index: number; part: number } | null {
  const found = /^parts\/(\d{16}-[0-9a-f]{16})-(\d{16})$/.exec(key);
  return found && { upload: found[1]!, index: Number.parseInt(found[1]!, 10), part: Number(found[2]) };
}

export const parseBundleKey = (key: string): string | null => /^bundles\/([0-9a-f]{32})$/.exec(key)?.[1] ?? null;

export function parseDataBlobKey(key: string): number | null {
  const id = Number(/^packs\/(\d{16})$/.exec(key)?.[1]);
  return Number.isSafeInteger(id) ? id : null;
}
